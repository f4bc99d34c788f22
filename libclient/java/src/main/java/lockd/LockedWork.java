// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.Collection;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;

/** Runs the work of withLock(). */
final class LockedWork {
  private LockedWork() {}

  /** Releases the lock. A loss takes precedence over the work's exception, its likely result. */
  static <T, E extends Exception> T run(HeldLock lock, LockRequest.Work<T, E> work)
      throws E, InterruptedException {
    T result;
    try {
      result = work.run(lock);
      for (Object part : result instanceof Collection<?> all ? all : wrap(result)) {
        finish(part);
      }
    } catch (Exception | Error failure) {
      try {
        lock.close();
      } catch (LockdException loss) {
        if (failure instanceof Error) {
          failure.addSuppressed(loss);
        } else {
          loss.initCause(failure);
          throw loss;
        }
      }
      throw failure;
    }
    lock.close();
    return result;
  }

  private static List<?> wrap(Object result) {
    return result == null ? List.of() : List.of(result);
  }

  private static void finish(Object part) throws InterruptedException {
    if (part instanceof BaseStream || part instanceof Flow.Publisher) {
      throw LockdException.invalid("the work of withLock() has returned a stream, which would run "
          + "after the release; collect it within the work");
    }
    try {
      if (part instanceof CompletionStage<?> stage) {
        stage.toCompletableFuture().get();
      } else if (part instanceof Future<?> future) {
        future.get();
      } else if (part instanceof Thread thread && thread != Thread.currentThread()) {
        thread.join();
      }
    } catch (ExecutionException | CancellationException expected) {
      // The program finds the failure in the future.
    }
  }
}

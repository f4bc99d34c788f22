// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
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
      finish(lock, partsOf(result));
    } catch (Exception | Error failure) {
      try {
        lock.endBlock();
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
    lock.endBlock();
    return result;
  }

  private static Collection<?> partsOf(Object result) {
    return result instanceof Collection<?> all ? all
        : result instanceof Map<?, ?> map ? map.values()
        : result instanceof Object[] array ? Arrays.asList(array)
        : result instanceof Optional<?> optional ? optional.stream().toList()
        : Collections.singleton(result);
  }

  /**
   * An interrupt can't stop the parts, so it ends the wait only if the lock is lost anyway. Even
   * cancel() would only hide that a future's work still runs.
   */
  private static void finish(HeldLock lock, Collection<?> parts) throws InterruptedException {
    InterruptedException interrupt = null;
    for (Object part : parts) {
      while (lock.isValid()) {
        try {
          await(part);
          break;
        } catch (InterruptedException e) {
          interrupt = e;
        }
      }
    }
    if (lock.isLost()) {
      parts.forEach(LockedWork::stop);
    }
    if (interrupt != null) {
      throw interrupt;
    }
    if (parts.stream().anyMatch(
        part -> part instanceof BaseStream || part instanceof Flow.Publisher)) {
      throw LockdException.invalid("the work of withLock() has returned a stream, which would run "
          + "after the release; collect it within the work");
    }
  }

  private static void await(Object part) throws InterruptedException {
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

  private static void stop(Object part) {
    if (part instanceof Future<?> future) {
      future.cancel(/* mayInterruptIfRunning= */ true);
    } else if (part instanceof Thread thread && thread != Thread.currentThread()) {
      thread.interrupt();
    }
  }
}

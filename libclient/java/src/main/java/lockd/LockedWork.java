// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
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
      finishDespiteFullHeap(lock, result);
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

  /** Adds the value's futures, threads and streams, at any depth of containers. */
  private static void search(Object value, Set<Object> seen, List<Object> work) {
    for (List<Object> found = new ArrayList<>(Collections.singleton(value)); !found.isEmpty();) {
      Object part = found.remove(found.size() - 1);
      if (part instanceof Future || part instanceof CompletionStage || part instanceof Thread
          || isLazy(part)) {
        if (seen.add(part)) {
          work.add(part);
        }
      } else if (part instanceof Collection<?> all && seen.add(part)) {
        found.addAll(all);
      } else if (part instanceof Map<?, ?> map && seen.add(part)) {
        found.addAll(map.keySet());
        found.addAll(map.values());
      } else if (part instanceof Map.Entry<?, ?> entry && seen.add(part)) {
        Collections.addAll(found, entry.getKey(), entry.getValue());
      } else if (part instanceof Object[] array && seen.add(part)) {
        Collections.addAll(found, array);
      } else if (part instanceof Optional<?> optional) {
        optional.ifPresent(found::add);
      }
    }
  }

  private static boolean isDone(Object part) {
    return part instanceof CompletionStage<?> stage ? stage.toCompletableFuture().isDone()
        : part instanceof Future<?> future && future.isDone();
  }

  private static boolean mayStillRun(Object part) {
    return part instanceof Future<?> future ? future.isCancelled()
        : part instanceof Thread thread && thread.isAlive();
  }

  private static boolean isLazy(Object part) {
    return part instanceof BaseStream || part instanceof Flow.Publisher;
  }

  /**
   * The returned work may still run, so a lack of memory is no reason to release the lock. The
   * attempts end after a lease, because a result may be too large ever to be searched.
   */
  private static void finishDespiteFullHeap(HeldLock lock, Object result)
      throws InterruptedException {
    for (long deadline = Clock.NEVER; ; ) {
      try {
        finish(lock, result);
        return;
      } catch (OutOfMemoryError e) {
        deadline = Math.min(deadline, Clock.after(lock.engine.settings.lease));
        if (!lock.isValid() || Clock.now() >= deadline) {
          throw e;
        }
        Thread.yield();
      }
    }
  }

  /**
   * An interrupt can't stop the parts, so it ends the wait only if a lock is lost anyway. Even
   * cancel() would only hide that a future's work still runs.
   */
  private static void finish(HeldLock lock, Object result) throws InterruptedException {
    Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
    List<Object> parts = new ArrayList<>();
    search(result, seen, parts);
    InterruptedException interrupt = null;
    for (int done = 0; done < parts.size();) {
      try {
        // After a loss, a finished future may still contain others that must be cancelled.
        if (lock.isValid() && !HeldLock.hasThreadLostLock() || isDone(parts.get(done))) {
          search(await(parts.get(done)), seen, parts);
        }
        done++;
      } catch (InterruptedException e) {
        interrupt = e;
      }
    }
    if (lock.isLost() || HeldLock.hasThreadLostLock()) {
      parts.forEach(LockedWork::stop);
      lock.hasCancelledWork = parts.stream().anyMatch(LockedWork::mayStillRun);
      if (lock.hasCancelledWork && lock.isValid()) { // Only an outer lock is lost.
        lock.awaitHolder(Clock.now());
      }
    }
    if (interrupt != null) {
      throw interrupt;
    }
    if (parts.stream().anyMatch(LockedWork::isLazy)) {
      throw LockdException.invalid("the work of withLock() has returned a stream, which would run "
          + "after the release; collect it within the work");
    }
  }

  /** Returns a future's result, or null. */
  private static Object await(Object part) throws InterruptedException {
    try {
      if (part instanceof CompletionStage<?> stage) {
        return stage.toCompletableFuture().get();
      } else if (part instanceof Future<?> future) {
        return future.get();
      } else if (part instanceof Thread thread && thread != Thread.currentThread()) {
        thread.join();
      }
    } catch (ExecutionException | CancellationException expected) {
      // The program finds the failure in the future.
    }
    return null;
  }

  private static void stop(Object part) {
    try {
      if (part instanceof Future<?> future) {
        future.cancel(/* mayInterruptIfRunning= */ true);
      } else if (part instanceof Thread thread && thread != Thread.currentThread()) {
        thread.interrupt();
      }
    } catch (UnsupportedOperationException expected) {
      // A minimal stage can't be cancelled, but the other parts can.
    }
  }
}

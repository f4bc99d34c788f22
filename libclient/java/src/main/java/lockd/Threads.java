// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Daemon threads, whose tasks outlast interrupts and a lack of memory or threads. A program may
 * survive those, and the client must then still work.
 */
final class Threads {
  private static final long REPEAT_MS = 50;

  /** Work that may be begun again. Its LockdException or timeout needs no reaction. */
  interface Task {
    void run() throws InterruptedException, TimeoutException;
  }

  private final ThreadPoolExecutor pool;
  private final Set<Thread> threads = ConcurrentHashMap.newKeySet();
  private final Queue<Runnable> deferred = new ConcurrentLinkedQueue<>();

  /** A thread ends a second after its last task. */
  Threads(String name) {
    pool = new ThreadPoolExecutor(0, Integer.MAX_VALUE, 1, TimeUnit.SECONDS,
        new SynchronousQueue<>(), work -> newThread(name, work));
  }

  /** Runs the work once. Throws if it gets no thread. */
  void start(Runnable work) {
    pool.execute(work);
  }

  /** Runs the task until it ends by itself, or until stop(). */
  void submit(Task task) {
    Runnable work = () -> persist(task);
    if (!tryStart(work)) {
      deferred.add(work);
    }
  }

  /** Call this regularly, from one thread. */
  void startDeferred() {
    while (!deferred.isEmpty() && tryStart(deferred.peek())) {
      deferred.remove();
    }
  }

  /** Accepts no more work. Idle threads end. */
  void shutDown() {
    pool.shutdown();
  }

  /** Also interrupts all work. */
  void stop() {
    pool.shutdownNow();
  }

  /** Waits until the other threads have ended, but not beyond the deadline. */
  void join(long deadline) throws InterruptedException {
    for (Thread thread : threads) {
      if (thread != Thread.currentThread()) {
        thread.join(Math.max(1, deadline - Clock.now()));
      }
    }
  }

  /** Sleeps without allocating memory, and consumes an interrupt. */
  static void rest(long ms) {
    try {
      Thread.sleep(ms);
    } catch (InterruptedException | OutOfMemoryError expected) {
      // The caller has a loop.
    }
  }

  /** Waits until the future is done or the deadline, and leaves an interrupt for later. */
  static void awaitUninterruptibly(CompletableFuture<Void> future, long deadline) {
    boolean interrupted = false;
    while (!future.isDone() && Clock.now() < deadline) {
      try {
        Signal.await(future, deadline);
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private boolean tryStart(Runnable work) {
    try {
      pool.execute(work);
      return true;
    } catch (RejectedExecutionException | OutOfMemoryError e) {
      return pool.isShutdown();
    }
  }

  private void persist(Task task) {
    do {
      try {
        task.run();
        return;
      } catch (LockdException | TimeoutException e) {
        return;
      } catch (InterruptedException | RuntimeException | Error e) {
        rest(pool.isShutdown() ? 0 : REPEAT_MS);
      }
    } while (!pool.isShutdown());
  }

  private Thread newThread(String name, Runnable work) {
    threads.removeIf(old -> old.getState() == Thread.State.TERMINATED);
    Thread thread = new Thread(work, name) {
      @Override
      public void run() {
        try {
          threads.add(this); // Not earlier, because a thread may fail to start.
        } catch (OutOfMemoryError expected) {
          // The work may report a loss, which matters more than that join() waits for it.
        }
        super.run();
      }
    };
    thread.setDaemon(true);
    return thread;
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;

/**
 * Completes the futures of lost locks, which runs the program's callbacks. Each normally gets a
 * thread of its own, so that one callback can't delay another. Without memory or threads, the
 * reporter's own thread does the work. The engine's monitor guards the fields.
 */
final class Reporter {
  private static final long REPEAT_MS = 50;

  /** The program's code runs here, because interruptOnLoss() may interrupt its thread later. */
  final Threads callbacks = new Threads("lockd-callback");
  private final Engine engine;
  private Thread thread;
  private HeldLock unreported; // A list that needs no memory of its own.
  private boolean stopped;

  Reporter(Engine engine) {
    this.engine = engine;
  }

  /** Call before a future is handed out. Throws if there is no thread. */
  void prepare() {
    if (thread == null && !stopped) {
      rehearse();
      Thread started = new Thread(this::run, "lockd-reporter");
      started.setDaemon(true);
      started.start();
      thread = started;
    }
  }

  /** Java 17 needs memory to run its first callback, and drops the callback if there is none. */
  static void rehearse() {
    CompletableFuture<String> future = new CompletableFuture<>();
    future.thenRun(() -> {});
    future.thenRun(() -> {});
    future.complete("");
  }

  /** Allocates no memory. */
  void report(HeldLock lock) {
    lock.nextUnreported = unreported;
    unreported = lock;
    LockSupport.unpark(thread);
  }

  /** Doesn't need the monitor. Waits for the last reports, but not beyond the deadline. */
  void stop(long deadline) throws InterruptedException {
    Thread last;
    synchronized (engine) {
      stopped = true;
      last = thread;
    }
    if (last != null && last != Thread.currentThread()) {
      LockSupport.unpark(last);
      last.join(Math.max(1, deadline - Clock.now()));
    }
    callbacks.shutDown();
    callbacks.join(deadline);
  }

  private void run() {
    while (true) {
      HeldLock lock;
      synchronized (engine) {
        lock = unreported;
        unreported = lock == null ? null : lock.nextUnreported;
        if (lock == null && stopped) {
          return;
        }
      }
      if (lock == null) {
        Thread.interrupted();
        LockSupport.park();
      }
      while (lock != null && !deliver(lock)) {
        Threads.rest(REPEAT_MS);
      }
    }
  }

  private boolean deliver(HeldLock lock) {
    try {
      lock.completeLost(callbacks);
      return true;
    } catch (Error e) {
      return false;
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Replaces wait() and notifyAll(), because a virtual thread that waits in a monitor keeps its
 * carrier thread before Java 24. Use it under a monitor, but call await() outside.
 */
final class Signal {
  private CompletableFuture<Void> next;

  /** Returns what the next fire() completes. */
  CompletableFuture<Void> next() {
    next = next != null ? next : new CompletableFuture<>();
    return next;
  }

  void fire() {
    if (next != null) {
      next.complete(null);
      next = null;
    }
  }

  /** Returns at the deadline too. */
  static void await(CompletableFuture<Void> fired, long deadline) throws InterruptedException {
    try {
      fired.get(deadline - Clock.now(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException | TimeoutException expected) {
      // The caller has a loop.
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * Keeps the large commands of a link from delaying its KeepAlives, which wait behind all earlier
 * bytes. The unanswered ones may have only as many bytes as the replies show to get through in a
 * second. A single command is always allowed.
 */
final class Bulk {
  static final int BYTES = 1024; // A command of this size is large.
  private static final long WINDOW_MIN = 64 * 1024;

  /** Completes when its command may be sent. */
  static final class Turn extends CompletableFuture<Void> {
    private long size;
    private long ahead;
    private long sentAt;
  }

  private final Set<Turn> waiting = new LinkedHashSet<>();
  private long due;
  private long window = WINDOW_MIN;

  synchronized Turn enter(long size) {
    Turn turn = new Turn();
    turn.size = size;
    waiting.add(turn);
    admit();
    return turn;
  }

  /** Call once, when the command's reply has arrived or never will. */
  synchronized void leave(Turn turn) {
    if (!waiting.remove(turn)) {
      due -= turn.size;
      long perSecond = turn.ahead * 1000 / (Clock.now() - turn.sentAt + 1);
      window = Math.max(WINDOW_MIN, Math.min(perSecond, Link.LINE_MAX));
    }
    admit();
  }

  private void admit() {
    for (var turns = waiting.iterator(); turns.hasNext(); ) {
      Turn turn = turns.next();
      if (due > 0 && due + turn.size > window) {
        return;
      }
      turns.remove();
      due += turn.size;
      turn.ahead = due;
      turn.sentAt = Clock.now();
      turn.complete(null);
    }
  }
}

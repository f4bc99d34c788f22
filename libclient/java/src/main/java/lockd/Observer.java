// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.util.List;
import java.util.Optional;

/** Follows the leader of an election. It may skip a very short term. */
public final class Observer implements AutoCloseable {
  /**
   * The leader of an election.
   *
   * @param token the fencing token of its term
   * @param file has the leader's value as its content
   */
  public record Leader(long token, Node file) {}

  private final LockdClient client;
  private final String name;
  private final Watch watch;
  private List<Long> reported;
  private boolean mustRead = true;

  Observer(LockdClient client, String name) throws InterruptedException {
    this.client = client;
    this.name = name;
    watch = client.watch(name).kinds("content", "lock", "delete").start();
  }

  /**
   * Returns the current leader at the first call, and later waits for a change. Throws "closed" if
   * the observer or the client is closed.
   */
  public Optional<Leader> take() throws InterruptedException {
    while (true) {
      if (!mustRead) {
        watch.take();
        mustRead = true;
      }
      watch.discardEvents(); // The read shows their effects.
      Optional<Leader> leader = client.leader(name, Clock.NEVER, watch::isClosed);
      mustRead = false;
      List<Long> term =
          leader.map(found -> List.of(found.token(), found.file().generation())).orElse(List.of());
      if (!term.equals(reported)) {
        reported = term;
        return leader;
      }
    }
  }

  @Override
  public void close() {
    watch.close();
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeoutException;

/**
 * Lets locks move between the cells of a group; see "Groups" in the protocol's manual. Its methods
 * need the engine's monitor.
 */
final class Bindings {
  private static final long LOCATE_MS = 200;

  private record Place(Session session, String top) {}

  private final Engine engine;
  private long changes;
  private boolean mayBeAmbiguous; // A lock may be in several cells.
  private int questions; // Unanswered reads that locate locks.
  private long locateAt;

  Bindings(Engine engine) {
    this.engine = engine;
  }

  /** Binds the session to the cell that a reply names, or else ends its binding. */
  void update(Session session, JsonObject reply) {
    if (!reply.has("bind") && session.partners.isEmpty() || session.boundAt == Clock.NEVER
        || engine.onlyGiven) {
      return;
    }
    Cell cell = engine.cellOf(reply, "bind");
    Session partner = cell == null ? null : cell.live(Session.Purpose.LOCKS);
    if (cell != null && partner == null) {
      cell.open(Session.Purpose.LOCKS).thenRun(() -> engine.background(() -> {
        synchronized (engine) {
          update(session, reply);
        }
      }));
    }
    // The locks must not depend on a partner whose lease may end soon.
    boolean isFit = partner != null && partner.isSafe(Clock.now() + partner.leaseMs / 3);
    List<Session> wanted = isFit ? List.of(partner) : List.of();
    if (session.bindingInDoubt || !session.partners.equals(wanted)) {
      session.boundAt = Clock.NEVER;
      session.bindingInDoubt = true;
      session.partners = Session.union(session.partners, wanted);
      engine.locks.forEach(lock -> lock.widen(session));
      mayBeAmbiguous = true;
      changes++;
      JsonObject params = isFit ? Json.of("cell", cell.id, "partner", partner.id) : Json.of();
      engine.background(() -> rebind(session, params, wanted));
    }
  }

  /** Runs without the monitor. After a failure, the next KeepAlive causes another attempt. */
  private void rebind(Session session, JsonObject params, List<Session> partners)
      throws InterruptedException, TimeoutException {
    try {
      new Call(session, "session.bind", params).run(Clock.NEVER);
      synchronized (engine) {
        session.partners = partners;
        session.bindingInDoubt = false;
        changes++;
      }
    } finally {
      synchronized (engine) {
        session.boundAt = Clock.now();
        session.keepAliveAt = 0;
      }
    }
  }

  /** Looks for the locks that may be in several cells, so that they outlast the other cells. */
  void locate() {
    if (!mayBeAmbiguous || questions > 0 || Clock.now() < locateAt) {
      return;
    }
    locateAt = Clock.now() + LOCATE_MS;
    mayBeAmbiguous = engine.sessions.stream().anyMatch(session -> !session.partners.isEmpty());
    Map<Place, List<HeldLock>> places = new HashMap<>();
    for (HeldLock lock : engine.locks) {
      mayBeAmbiguous |= lock.sessions.size() > 1;
      for (Session session : lock.sessions) {
        if (lock.held && lock.sessions.size() > 1 && session.cell.isConnected()) {
          places.computeIfAbsent(new Place(session, lock.top), key -> new ArrayList<>()).add(lock);
        }
      }
    }
    places.forEach((place, locks) -> ask(place.session(), place.top(), locks));
  }

  private void ask(Session session, String top, List<HeldLock> locks) {
    long changesBefore = changes;
    questions++;
    var reply = session.cell.link.send("node.stat", Json.of("name", "/ls/local/" + top));
    reply.whenComplete((result, error) -> {
      // Only the cell that stores the name can refuse the read from its state, as with `denied`.
      boolean isThere = error == null
          || error instanceof LockdException e && e.retry().equals("no") && e.data.has("index");
      synchronized (engine) {
        questions--;
        if (isThere && changes == changesBefore) {
          engine.remember(top, session.cell);
          locks.stream().filter(lock -> lock.isValid() && lock.sessions.contains(session))
              .forEach(lock -> lock.sessions = session.reach());
        }
      }
    });
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Keeps the client's sessions alive in all its cells, and ends locks with their leases. Its monitor
 * guards the cells, sessions and locks. Methods that aren't synchronized need that monitor.
 */
final class Engine {
  static final String LEASE_OVER = "its lease wasn't renewed in time";
  private static final long TICK_MS = 50;
  private static final long GRACE_MS = 45_000; // A session without locks outlasts its lease.
  private static final long BOUND_KEEPALIVE_MS = 250; // A binding should end soon after the move.
  private static final long IDLE_CLOSE_MS = 1000; // A session without locks may as well expire.
  private static final int ROUTES_MAX = 10_000;

  /** Work for a background thread, which nothing interrupts. */
  interface Task {
    void run() throws InterruptedException, TimeoutException;
  }

  final Settings settings;
  final boolean onlyGiven;
  final Executor threads = pool("lockd");
  /** Runs the program's code, whose threads may be interrupted later by interruptOnLoss(). */
  final Executor callbacks = pool("lockd-callback");
  final Set<Session> sessions = new HashSet<>();
  /** The locks that the client holds or awaits. */
  final Set<HeldLock> locks = new HashSet<>();
  final Bindings bindings = new Bindings(this);
  long lastHandle;
  volatile boolean closed;
  private boolean stopped;
  private final List<Cell> cells = new ArrayList<>(); // The first has the configured endpoints.
  private final Map<String, Cell> routes = new HashMap<>();
  private Cell home; // The cell to ask first about an unknown name.

  Engine(Settings settings) {
    this.settings = settings;
    onlyGiven = settings.isOnlyGiven();
    home = new Cell(this, settings.addresses(), "");
    cells.add(home);
    background(() -> {
      while (tick()) {
        Thread.sleep(TICK_MS);
      }
    });
  }

  static void log(String message) {
    System.getLogger("lockd").log(System.Logger.Level.WARNING, message);
  }

  /** The task's failure needs no reaction. */
  CompletableFuture<Void> background(Task task) {
    return CompletableFuture.runAsync(() -> {
      try {
        task.run();
      } catch (LockdException | InterruptedException | TimeoutException e) {
        System.getLogger("lockd").log(System.Logger.Level.DEBUG, e);
      }
    }, threads);
  }

  Cell route(String top) {
    return routes.getOrDefault(top, home);
  }

  void remember(String top, Cell cell) {
    if (routes.size() >= ROUTES_MAX) {
      routes.clear();
    }
    routes.put(top, cell);
  }

  /** Forgets the routes to an unreachable cell, and returns the next cell that the client knows. */
  Cell bypass(Cell lost) {
    Cell next = cells.get((cells.indexOf(lost) + 1) % cells.size());
    routes.values().removeIf(cell -> cell == lost);
    home = home == lost ? next : home;
    return next;
  }

  /** The cell that this member of a reply names, or null if the client knows no way there. */
  Cell cellOf(JsonObject directions, String member) {
    String id = Json.text(directions, member);
    List<String> endpoints = Settings.splitList(Json.text(directions, "endpoints"));
    Cell cell = cells.stream().filter(known -> !id.isEmpty() && known.id.equals(id))
        .findFirst().orElse(null);
    if (!id.isEmpty() && !endpoints.isEmpty() && cell == null) {
      cell = new Cell(this, endpoints, id);
      cells.add(cell);
    } else if (cell != null && !endpoints.isEmpty() && cell != cells.get(0)) {
      cell.given = endpoints;
    }
    return cell;
  }

  synchronized Session add(Session session) {
    sessions.add(session);
    return session;
  }

  /** Call when the cell has a new link, before any request uses it. */
  void connected(Cell cell) {
    if (stopped) {
      cell.link.drop("closed");
    }
    List.copyOf(sessions).stream().filter(each -> each.cell == cell).forEach(this::keepAlive);
  }

  /**
   * Stops renewing the session, and reports the locks that depend on it as lost. The session isn't
   * closed, because the program needs the rest of the lease to stop its work.
   */
  void end(Session session, String reason) {
    if (session.endReason == null) {
      session.endReason = reason;
      sessions.remove(session);
      heldIn(session).forEach(lock -> lock.lose(reason));
    }
  }

  /** An operator who ends a session means the client's sessions in all cells. */
  void expired(Session session, LockdException error) {
    boolean all = Json.flag(error.data, "ending") && session.endReason == null;
    List.copyOf(all ? sessions : Set.of(session))
        .forEach(each -> end(each, "the cell has ended the session"));
  }

  /** Doesn't need the monitor. */
  void close() {
    List<CompletableFuture<Void>> closing = new ArrayList<>();
    synchronized (this) {
      if (closed) {
        return;
      }
      closed = true;
      List.copyOf(locks).forEach(lock -> lock.stop("the client was closed"));
      for (Session session : sessions) {
        boolean isUsed = locks.stream().anyMatch(lock -> lock.sessions.contains(session));
        long deadline = !isUsed ? Clock.now() + IDLE_CLOSE_MS
            : Math.min(Clock.after(settings.timeout), Clock.now() + session.leaseMs);
        closing.add(background(() -> new Call(session, "session.close", Json.of()).run(deadline)));
      }
    }
    closing.forEach(CompletableFuture::join);
    synchronized (this) {
      stopped = true;
      cells.stream().filter(Cell::isConnected).forEach(cell -> cell.link.drop("closed"));
    }
  }

  /** Has only daemon threads, which end a second after their last task. */
  private static Executor pool(String name) {
    ThreadFactory daemons = task -> {
      Thread thread = new Thread(task, name);
      thread.setDaemon(true);
      return thread;
    };
    return new ThreadPoolExecutor(
        0, Integer.MAX_VALUE, 1, TimeUnit.SECONDS, new SynchronousQueue<>(), daemons);
  }

  private List<HeldLock> heldIn(Session session) {
    return locks.stream().filter(lock -> lock.held && lock.sessions.contains(session)).toList();
  }

  private synchronized boolean tick() {
    for (Session session : List.copyOf(sessions)) {
      long now = Clock.now();
      if (stopped || now >= session.safeUntil + GRACE_MS
          || now >= session.safeUntil && !heldIn(session).isEmpty()) {
        end(session, LEASE_OVER);
      } else if (!session.cell.isConnected()) {
        session.cell.connect();
      } else if (now >= session.keepAliveAt && session.endReason == null) {
        keepAlive(session);
      }
    }
    cells.stream().filter(Cell::isConnected).forEach(cell -> cell.link.tick());
    bindings.locate();
    return !stopped;
  }

  private void keepAlive(Session session) {
    long sentAt = Clock.now();
    session.keepAliveAt =
        sentAt + (session.partners.isEmpty() ? session.leaseMs / 3 : BOUND_KEEPALIVE_MS);
    session.cell.link.send("session.keepalive", Json.of("session", session.key))
        .whenComplete((result, error) -> onKeepAlive(session, sentAt, result, error));
  }

  private synchronized void onKeepAlive(
      Session session, long sentAt, JsonObject result, Throwable error) {
    if (error == null) {
      session.renew(sentAt, result);
      if (sentAt > session.boundAt) { // An earlier request can't know the present binding.
        bindings.update(session, result);
      }
    } else if (error instanceof LockdException e && e.is(LockdException.EXPIRED)) {
      expired(session, e);
    } else {
      session.keepAliveAt = Math.min(session.keepAliveAt, Clock.now() + BOUND_KEEPALIVE_MS);
    }
  }
}

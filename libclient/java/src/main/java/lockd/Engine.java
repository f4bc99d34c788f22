// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.lang.ref.SoftReference;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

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
  private static final int SPARE_BYTES = 256 * 1024;
  private static final long JOIN_MS = 1000; // A lookup or a callback may keep its thread longer.
  private static final Consumer<HeldLock> STOP_IF_UNSAFE = HeldLock::stopIfUnsafe;

  final Settings settings;
  final boolean onlyGiven;
  final Threads threads = new Threads("lockd");
  final Reporter reporter = new Reporter(this);
  final UnusedRequests unusedRequests = new UnusedRequests();
  /** The last registration of each name, until its handle is closed. */
  final Map<String, Registration> registrations = new ConcurrentHashMap<>();
  final List<Session> sessions = new ArrayList<>();
  /** The locks that the client holds or awaits. Its forEach() needs no memory. */
  final Set<HeldLock> locks = Collections.newSetFromMap(new HashMap<>());
  /** The lost locks whose holders may yet miss their interrupts. */
  final Set<HeldLock> lostLocks = Collections.newSetFromMap(new HashMap<>());
  final Bindings bindings = new Bindings(this);
  long lastHandle;
  volatile long endedSessions;
  volatile boolean closed;
  boolean stopped;
  /** A lock may be lost, or its sessions may not have been given up yet. */
  volatile boolean mustCheckLocks;
  /** The heap was full at the last tick. */
  volatile boolean lacksMemory;
  /** Any thread may have run out of memory since the previous tick. */
  boolean mayLackMemory;
  /** The JVM clears this before any thread gets an OutOfMemoryError from the heap. */
  private SoftReference<Object> canary = new SoftReference<>(new Object());
  private volatile byte[] spare; // Shows that the heap has room again.
  private final List<Link> links = new ArrayList<>(); // Until all their requests have ended.
  private final List<Cell> cells = new ArrayList<>(); // The first has the configured endpoints.
  private final Map<String, Cell> routes = new HashMap<>();
  private final CompletableFuture<Void> sessionsClosed = new CompletableFuture<>();
  private boolean isClosing;
  private volatile boolean mustResumeClose;
  private List<HeldLock> stopping; // The locks whose holders get time to stop at the close.
  private Cell home; // The cell to ask first about an unknown name.

  Engine(Settings settings) {
    this.settings = settings;
    onlyGiven = settings.isOnlyGiven();
    home = new Cell(this, settings.addresses(), "");
    cells.add(home);
    threads.start(this::keepTime);
  }

  /** Survives a logger that fails. */
  static void log(String message) {
    try {
      System.getLogger("lockd").log(System.Logger.Level.WARNING, message);
    } catch (RuntimeException | LinkageError expected) {
      // There is no other place for the message.
    }
  }

  void background(Threads.Task task) {
    threads.submit(task);
  }

  /** Lets the timer supervise a new link. */
  synchronized void track(Link link) {
    links.add(link);
    if (stopped) {
      link.drop("closed");
    }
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
    List.copyOf(sessions).stream().filter(each -> each.cell == cell).forEach(this::keepAlive);
  }

  /**
   * Stops renewing the session, and reports the locks that depend on it as lost. The session isn't
   * closed, because the program needs the rest of the lease to stop its work.
   */
  void end(Session session, String reason) {
    if (session.endReason == null) {
      session.endReason = reason;
      endedSessions++;
      mustCheckLocks = true;
      sessions.remove(session);
      heldIn(session).forEach(lock -> lock.lose(reason));
    }
  }

  /** An operator who ends a session means the client's sessions in all cells. */
  void expired(Session session, LockdException error) {
    boolean all = Json.flag(error.data, "ending") && session.endReason == null;
    List.copyOf(all ? sessions : List.of(session))
        .forEach(each -> end(each, "the cell has ended the session"));
  }

  /** Doesn't need the monitor. After an error, the client finishes in the background. */
  void close() {
    boolean isFirst;
    synchronized (this) {
      isFirst = !isClosing;
      isClosing = true;
    }
    if (isFirst) {
      try {
        closeAll();
      } catch (Error e) {
        mustResumeClose = true;
        throw e;
      }
    } else {
      stopLocks();
      if (!HeldLock.isThreadArmed()) { // A shutdown hook must not return too early.
        Threads.awaitUninterruptibly(sessionsClosed, Clock.NEVER);
      }
    }
  }

  /** May be begun again. */
  private void closeAll() {
    try {
      stopLocks();
      long stoppedAt = Clock.now();
      stopping.forEach(lock -> lock.awaitHolder(stoppedAt));
      closeSessions();
    } finally {
      sessionsClosed.complete(null);
    }
    finishClose();
  }

  private synchronized void stopLocks() {
    if (!closed) {
      stopping = locks.stream().filter(HeldLock::hasOtherHolder).toList();
      // A lost lock's session must expire instead of being closed, so that lock-delays apply.
      List.copyOf(locks).forEach(HeldLock::forgetIfLost);
      closed = true;
    }
    locks.forEach(lock -> lock.stop("the client was closed"));
  }

  private void closeSessions() {
    Map<CompletableFuture<Void>, Long> closing = new HashMap<>();
    synchronized (this) {
      for (Session session : sessions) {
        boolean isUsed = locks.stream().anyMatch(lock -> lock.sessions.contains(session));
        long deadline = !isUsed ? Clock.now() + IDLE_CLOSE_MS
            : Math.min(Clock.after(settings.timeout), Clock.now() + session.leaseMs);
        closing.put(closeSession(session, deadline), deadline);
      }
    }
    closing.forEach(Threads::awaitUninterruptibly);
  }

  private void finishClose() {
    synchronized (this) {
      stopped = true;
      List.copyOf(links).forEach(Link::end);
      cells.forEach(Cell::abortRound);
    }
    String warning = unusedRequests.check(/* isClosed= */ true);
    if (warning != null) {
      log(warning);
    }
    joinThreads();
  }

  private CompletableFuture<Void> closeSession(Session session, long deadline) {
    CompletableFuture<Void> ended = new CompletableFuture<>();
    background(() -> {
      try {
        new Call(session, "session.close", Json.of()).run(deadline);
      } finally {
        ended.complete(null);
      }
    });
    return ended;
  }

  private void joinThreads() {
    long deadline = Clock.now() + JOIN_MS;
    boolean interrupted = Thread.interrupted();
    threads.stop();
    try {
      reporter.stop(deadline);
      threads.join(deadline);
    } catch (InterruptedException e) {
      interrupted = true;
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  synchronized boolean isConnected() {
    return !closed && cells.stream().anyMatch(Cell::isConnected);
  }

  private List<HeldLock> heldIn(Session session) {
    return locks.stream().filter(lock -> lock.held && lock.sessions.contains(session)).toList();
  }

  /** The timer's thread, which only the client's end may stop. */
  private void keepTime() {
    while (true) {
      try {
        synchronized (this) {
          if (stopped && !mustResumeClose) {
            return;
          }
          mayLackMemory = lacksMemory || canary.get() == null;
          stopUnsafeLocks();
          if (mayLackMemory) {
            canary = new SoftReference<>(new Object());
          }
          tick();
        }
        if (mustResumeClose) {
          background(this::closeAll);
          mustResumeClose = false;
        }
        threads.startDeferred();
        reporter.callbacks.startDeferred();
        String warning = unusedRequests.check(/* isClosed= */ false);
        if (warning != null) {
          background(() -> log(warning));
        }
        if (lacksMemory) {
          spare = new byte[SPARE_BYTES];
          spare = null;
          lacksMemory = false;
        }
      } catch (RuntimeException | Error e) { // The next tick repeats what is still necessary.
        lacksMemory = e instanceof OutOfMemoryError;
        mustCheckLocks = true;
      }
      Threads.rest(TICK_MS);
    }
  }

  /** Allocates no memory, so that the holders learn of a loss even if the heap stays full. */
  private void stopUnsafeLocks() {
    for (int i = 0; i < sessions.size(); i++) {
      mustCheckLocks |= !sessions.get(i).isSafe(Clock.now());
    }
    if (mustCheckLocks) {
      locks.forEach(STOP_IF_UNSAFE);
    }
    lostLocks.forEach(STOP_IF_UNSAFE);
  }

  private void tick() {
    if (mustCheckLocks) {
      mustCheckLocks = false;
      List.copyOf(locks).forEach(HeldLock::forgetIfLost);
    }
    lostLocks.removeIf(lock -> !lock.mayMissInterrupt());
    for (Session session : List.copyOf(sessions)) {
      long now = Clock.now();
      if (now >= session.safeUntil + GRACE_MS) {
        end(session, LEASE_OVER);
      } else if (!session.cell.isConnected()) {
        session.cell.connect();
      } else if (now >= session.keepAliveAt && session.endReason == null) {
        keepAlive(session);
      }
    }
    if (home.link != null && !closed) { // Keeps isConnected() true in an idle client.
      home.connect();
    }
    List.copyOf(links).stream().filter(link -> !link.tick()).forEach(links::remove);
    bindings.locate();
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
    } else if (error instanceof LockdException e
        && e.is(LockdException.EXPIRED, LockdException.DENIED)) {
      expired(session, e);
    } else {
      session.keepAliveAt = Math.min(session.keepAliveAt, Clock.now() + BOUND_KEEPALIVE_MS);
    }
  }
}

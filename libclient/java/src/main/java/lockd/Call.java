// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** One request with all its attempts; see "Retry a command" in the protocol's manual. */
final class Call {
  private static final long PAUSE_MS_FIRST = 4;
  private static final long PAUSE_MS_MAX = 250;
  private static final int HOPS_AT_ONCE = 2;
  private static final long WAITING_MS = 20; // An acquire without a reply then leaves the window.
  private static final long PROBE_MS = 500; // A master that doesn't answer by then is silent.
  private static final long FAILOVER_MS = 1500; // A longer search for the master is an outage.

  final JsonObject params;
  /** Runs under the engine's monitor, just before each attempt. */
  Consumer<Link> before = link -> { };
  /** Whether to stop retrying. It runs under the engine's monitor. */
  BooleanSupplier isNeedless = () -> false;
  Session session;
  long number;
  /** An attempt has ended without an outcome, and may take effect. */
  boolean hasLostAttempt;
  /** When the wait of an acquire ends. The deadline is later, so that the refusal can arrive. */
  long waitUntil = Clock.NEVER;

  private final Engine engine;
  private final String method;
  private final String name;
  private final String top;
  private final Session.Purpose purpose; // Is null unless the request is a command.
  private boolean pinned;
  private Cell cell;
  private CompletableFuture<JsonObject> awaited; // The reply to a command's current attempt.
  private String trouble = "no answer";
  private CompletableFuture<JsonObject> probe;
  private long probedAt;
  private long lostAt; // When an attempt was last lost.
  private boolean isSilent; // The last look at the master has found none, or no answer.

  Call(Engine engine, String method, String name, Session.Purpose purpose, JsonObject params) {
    this.engine = engine;
    this.method = method;
    this.name = name;
    this.top = Names.top(name);
    this.purpose = purpose;
    this.params = params;
  }

  /** A command that concerns the session itself, and so never follows a name. */
  Call(Session session, String method, JsonObject params) {
    this(session.cell.engine, method, "", Session.Purpose.LOCKS, params);
    this.session = session;
    cell = session.cell;
    pinned = true;
  }

  /** Runs the call, and gives it up for good at the deadline or an interrupt. */
  JsonObject complete(long deadline) throws InterruptedException {
    try {
      return run(deadline);
    } catch (TimeoutException e) {
      throw explain(timeout());
    } finally {
      dropNumber();
    }
  }

  LockdException timeout() {
    if (method.equals("lock.acquire") && hasLostAttempt && awaited != null && !isSilent) {
      // A new master counts wait_ms again from the start, so its refusal would come too late.
      return new LockdException("locked", name + ": the lock wasn't granted in time");
    }
    return new LockdException(LockdException.UNAVAILABLE, method + " has timed out: " + trouble);
  }

  /** Like run(), but exceeds waitUntil only for a master that answers, or a failover. */
  JsonObject runAcquire(long deadline) throws InterruptedException, TimeoutException {
    long until = waitUntil == Clock.NEVER ? deadline
        : waitUntil - Math.min(Math.max(0, waitUntil - Clock.now()) / 4 * 3, PROBE_MS);
    while (true) {
      try {
        return run(until);
      } catch (TimeoutException e) {
        boolean isProlonged = hasLostAttempt && awaited != null && probe != null && probe.isDone();
        probe();
        long now = Clock.now();
        long patientUntil = !isSilent ? probedAt + PROBE_MS
            : hasLostAttempt ? lostAt + FAILOVER_MS : 0;
        if (now >= deadline || now >= waitUntil && (now >= patientUntil || isProlonged)) {
          throw e;
        }
        until = now < waitUntil ? waitUntil : Math.min(patientUntil, deadline);
      }
    }
  }

  private void probe() {
    synchronized (engine) {
      isSilent = cell == null || !cell.isConnected();
      if (!isSilent && (probe == null || probe.isDone())) {
        probe = cell.link.send("cell.status", new JsonObject());
        probedAt = Clock.now();
      }
      isSilent = isSilent || Clock.now() >= probedAt + PROBE_MS;
    }
  }

  /** Runs the call to its end, which the client's end brings about too. */
  JsonObject finish() {
    try {
      return runUninterruptibly(Clock.NEVER);
    } catch (TimeoutException e) {
      throw new IllegalStateException(e);
    }
  }

  /** Like run(), but leaves an interrupt for later. */
  JsonObject runUninterruptibly(long deadline) throws TimeoutException {
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        try {
          return run(deadline);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Retries until the cell has decided. After a checked exception, it can be called again. */
  JsonObject run(long deadline) throws InterruptedException, TimeoutException {
    for (int failures = 0; ; failures++) {
      try {
        JsonObject result = attempt(deadline);
        dropNumber();
        return result;
      } catch (LockdException e) {
        trouble = e.getMessage();
        recover(e, failures, deadline);
      }
      if (Clock.now() >= deadline) {
        throw new TimeoutException();
      }
    }
  }

  void dropNumber() {
    synchronized (engine) {
      if (number != 0) {
        session.finish(number);
        number = 0;
      }
    }
  }

  /** Whether a command that run() hasn't finished may still be executed. */
  boolean mayTakeEffect() {
    return hasLostAttempt || awaited != null;
  }

  private LockdException explain(LockdException error) {
    return !mayTakeEffect() ? error : new LockdException(LockdException.UNKNOWN_OUTCOME,
        method + " may or may not take effect: " + error.getMessage());
  }

  private void checkWanted() {
    if (method.equals("session.close")) {
      return;
    }
    if (engine.closed || isNeedless.getAsBoolean()) {
      throw new LockdException(LockdException.CLOSED, "the client or the watch is closed");
    }
    if (session != null && session.endReason != null) {
      throw new LockdException(LockdException.EXPIRED, session.endReason);
    }
  }

  private JsonObject attempt(long deadline) throws InterruptedException, TimeoutException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    if (awaited != null) { // Resending would lose this attempt's outcome.
      return outcome(deadline);
    }
    Link link = connect(deadline);
    if (purpose == null) {
      enter(cell.reads, deadline);
      try {
        return Link.await(send(link), deadline);
      } finally {
        cell.reads.release();
      }
    }
    if (session == null) {
      CompletableFuture<Session> opened;
      synchronized (engine) {
        opened = cell.open(purpose);
      }
      session = Link.await(opened, deadline);
    }
    long size = method.startsWith("lock.") ? 0 : Json.size(params);
    Bulk.Turn turn = size < Bulk.BYTES ? null : link.bulk.enter(size);
    boolean inWindow = false;
    try {
      try {
        if (turn != null) {
          Link.await(turn, deadline);
        }
        enter(session.window, deadline);
        inWindow = true;
        awaited = send(link);
      } finally {
        if (turn != null) {
          (awaited != null ? awaited : CompletableFuture.completedFuture(null))
              .whenComplete((result, error) -> link.bulk.leave(turn));
        }
      }
      if (method.equals("lock.acquire")) {
        try {
          return outcome(Math.min(Clock.now() + WAITING_MS, deadline));
        } catch (TimeoutException e) {
          inWindow = false;
          session.window.release();
        }
      }
      return outcome(deadline);
    } finally {
      if (inWindow) {
        session.window.release();
      }
    }
  }

  private static void enter(Semaphore window, long deadline)
      throws InterruptedException, TimeoutException {
    if (!window.tryAcquire() && !window.tryAcquire(deadline - Clock.now(), TimeUnit.MILLISECONDS)) {
      throw new TimeoutException();
    }
  }

  private JsonObject outcome(long deadline) throws InterruptedException, TimeoutException {
    try {
      return Link.await(awaited, deadline);
    } catch (LockdException e) {
      noteRefusal(e);
      awaited = null; // Last, so that an error can't hide a lost attempt.
      throw e;
    }
  }

  private Link connect(long deadline) throws InterruptedException, TimeoutException {
    CompletableFuture<Link> round;
    synchronized (engine) {
      checkWanted();
      cell = cell != null ? cell : engine.route(top);
      session = session != null || purpose == null ? session : cell.live(purpose);
      if (cell.isConnected()) {
        return cell.link;
      }
      round = cell.connect();
    }
    try {
      return Link.await(round, deadline);
    } catch (LockdException e) {
      synchronized (engine) {
        if (mayMove()) { // The cell may have left its group, so ask another one.
          moveTo(engine.bypass(cell));
        }
      }
      throw e;
    }
  }

  private CompletableFuture<JsonObject> send(Link link) {
    StringBuilder stamp = null;
    synchronized (engine) {
      checkWanted();
      if (purpose == Session.Purpose.WRITES && !hasLostAttempt
          && Clock.now() >= session.leaseUntil) {
        // If the session has expired, a lost reply would leave the outcome unknown for good.
        throw LockdException.retryable("the cell hasn't renewed the session", false);
      }
      before.accept(link);
      if (purpose != null) {
        number = number != 0 ? number : session.takeNumber();
        stamp = new StringBuilder(160).append("\"session\":\"").append(session.key)
            .append("\",\"request\":").append(number).append(",\"at_root\":true,\"ack\":");
        session.appendAck(stamp);
      }
    }
    return link.send(method, params, stamp);
  }

  /** Notes what the error proves about the command. */
  private void noteRefusal(LockdException error) {
    // A grant would have been repeated.  If `denied` concerns the connection, the session ends.
    boolean isRefused = method.equals("lock.acquire")
        && (error.is(LockdException.DENIED) || error.is("bad_name"));
    hasLostAttempt = !Json.flag(error.data, "final") && !isRefused && !error.retry().equals("new")
        && (hasLostAttempt || Json.flag(error.data, "maybe_executed"));
    lostAt = Json.flag(error.data, "maybe_executed") ? Clock.now() : lostAt;
    synchronized (engine) {
      if (error.is(LockdException.EXPIRED)) {
        engine.expired(session, error);
      } else if (error.data.has("bind")) {
        engine.bindings.update(session, error.data);
      }
    }
  }

  /** Prepares the next attempt, or throws the error of the call. */
  private void recover(LockdException error, int failures, long deadline)
      throws InterruptedException, TimeoutException {
    boolean isTransaction = method.equals("node.txn");
    long waitMs = Clock.backoff(PAUSE_MS_FIRST, PAUSE_MS_MAX, failures);
    if (error.is(LockdException.EXPIRED) && mayMove()) {
      moveTo(cell);
    } else if (error.retry().equals("new") && mayMove()) {
      follow(error.data, deadline);
      waitMs = failures < HOPS_AT_ONCE ? 0 : waitMs;
    } else if (!error.retry().equals("same")) {
      dropNumber();
      throw explain(isTransaction ? error : error.about(name)); // The cell names the operation.
    } else if (error.data.has("index") && !hasLostAttempt) {
      dropNumber(); // A paused command would hold up the session's later commands.
    }
    // The cell gives competing transactions their turns, which a longer backoff would miss.
    long advisedMs = Json.number(error.data, "retry_ms");
    Clock.pause(isTransaction && advisedMs > 0 ? advisedMs : Math.max(advisedMs, waitMs), deadline);
  }

  private void follow(JsonObject directions, long deadline)
      throws InterruptedException, TimeoutException {
    CompletableFuture<Link> connected;
    synchronized (engine) {
      dropNumber();
      if (engine.onlyGiven) {
        throw new LockdException("moved", "another cell of the group stores this name, but the "
            + "client may use only the given endpoints; turn off onlyGiven, or give it only that "
            + "cell's endpoints");
      }
      Cell next = engine.cellOf(directions, "cell");
      moveTo(next != null ? next : cell);
      engine.remember(top, cell);
      connected = cell.connect();
    }
    if (directions.has("ticket")) { // If this fails, the next redirection has the ticket again.
      JsonObject ticket = Json.of("ticket", directions.get("ticket"));
      Link.await(connected.thenCompose(link -> link.send("group.take", ticket))
          .exceptionally(error -> null), deadline);
    }
  }

  private boolean mayMove() {
    return !hasLostAttempt && !pinned;
  }

  private void moveTo(Cell next) {
    dropNumber();
    session = null;
    cell = next;
  }
}

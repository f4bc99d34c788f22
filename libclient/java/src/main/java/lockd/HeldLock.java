// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/**
 * One grant of a lock. Once it has been lost or released, it stays so. Any thread may use it.
 */
public final class HeldLock implements AutoCloseable {
  private static final String UNKNOWN = "the outcome of an acquire is unknown";

  // The engine's monitor guards the fields.
  final String top;
  /** The sessions that may have the lock. There are several only around a move in a group. */
  List<Session> sessions = List.of();
  boolean held;
  /** The thread to interrupt at a loss, or null. */
  Thread holder;
  private final Engine engine;
  private final String name;
  private long handle;
  private long token;
  private String sequencer;
  private String lossMessage;
  private boolean released;
  private final CompletableFuture<String> lost = new CompletableFuture<>() {
    @Override
    public boolean isDone() {
      synchronized (engine) {
        if (isValid() || lossMessage == null) {
          return super.isDone();
        }
      }
      complete(lossMessage);
      return true;
    }
  };

  HeldLock(Engine engine, String name) {
    this.engine = engine;
    this.name = name;
    top = Names.top(name);
  }

  /** The fencing token, which the protected resource uses to refuse former holders. */
  public long token() {
    return token;
  }

  /** Identifies this grant for guarded writes and for isHeld(), also in other processes. */
  public String sequencer() {
    return sequencer;
  }

  /** Whether the program may still rely on the lock. Each call reads the clock. */
  public boolean isValid() {
    synchronized (engine) {
      if (held && !isSafe()) {
        lose(Engine.LEASE_OVER);
      }
      return held;
    }
  }

  /** Throws "lock_lost", or after a release "not_held", unless the lock is valid. */
  public void check() {
    if (!isValid()) {
      throw lossMessage != null ? new LockdException(LockdException.LOCK_LOST, lossMessage)
          : new LockdException("not_held", "the lock " + name + " was released");
    }
  }

  /**
   * Completes with the reason if the lock is lost, and never after a release. Its isDone() also
   * reads the clock. All callers share this future, so use cancel() or orTimeout() only on a copy.
   */
  public CompletableFuture<String> lost() {
    return lost;
  }

  /**
   * Releases the lock, even in an interrupted thread. If the cell doesn't confirm that within the
   * timeout, the client continues in the background. Further calls do nothing.
   *
   * @throws LockdException {@code lock_lost} if the lock didn't last until now
   */
  @Override
  public void close() {
    if (stopRelying()) {
      giveBack(Clock.after(engine.settings.timeout));
    }
  }

  /** Returns whether the lock must be released. */
  private boolean stopRelying() {
    synchronized (engine) {
      if (released) {
        return false;
      }
      released = true;
      if (!isValid() && holder == Thread.currentThread()) {
        Thread.interrupted(); // The exception replaces the interrupt that the loss has caused.
      }
      check();
      held = false;
      return true;
    }
  }

  /** Returns false if the program couldn't rely on the grant, and must ask again. */
  boolean acquire(Call call, long deadline) throws InterruptedException {
    call.before = call.before.andThen(link -> {
      if (handle == 0) {
        handle = ++engine.lastHandle;
        call.params.addProperty("handle", handle);
        engine.locks.add(this);
      }
      if (!call.hasLostAttempt) {
        sessions = List.of(call.session);
        widen(call.session);
      }
    });
    try {
      if (!request(call, deadline)) {
        return false;
      }
    } catch (InterruptedException e) {
      engine.background(() -> abandon(call));
      throw e;
    } catch (TimeoutException e) {
      LockdException timeout = call.timeout();
      engine.background(() -> abandon(call));
      throw timeout;
    }
    synchronized (engine) {
      held = isSafe() && !engine.closed;
      if (held) {
        return true;
      }
    }
    engine.background(() -> giveBack(Clock.NEVER));
    return false;
  }

  /** Returns false if the outcome is unknown. */
  private boolean request(Call call, long deadline) throws InterruptedException, TimeoutException {
    try {
      JsonObject grant = call.run(deadline);
      token = Json.number(grant, "token");
      sequencer = Json.text(grant, "sequencer");
      return true;
    } catch (LockdException e) {
      forget(call.hasLostAttempt ? UNKNOWN : null);
      if (call.hasLostAttempt) {
        return false;
      }
      throw e;
    }
  }

  /** Follows an acquire that may be granted to its end. */
  private void abandon(Call call) throws InterruptedException, TimeoutException {
    if (call.mayTakeEffect()) {
      Call cancel = new Call(call.session, "lock.cancel", Json.of("cancel", call.number));
      engine.background(() -> cancel.run(Clock.NEVER));
    }
    call.isNeedless = () -> !call.hasLostAttempt;
    if (request(call, Clock.NEVER)) {
      giveBack(Clock.NEVER);
    }
  }

  private void giveBack(long deadline) {
    Call call = new Call(engine, "lock.release", name, Session.Purpose.LOCKS,
        Json.of("name", name, "token", token, "handle", handle));
    call.isNeedless = () -> sessions.stream().allMatch(session -> session.endReason != null);
    finishRelease(call, deadline);
  }

  private void finishRelease(Call call, long deadline) {
    try {
      call.runUninterruptibly(deadline);
      forget(null);
    } catch (TimeoutException e) {
      Engine.log("the cell hasn't confirmed the release of " + name + " yet");
      engine.background(() -> finishRelease(call, Clock.NEVER));
    } catch (LockdException e) {
      // The program has already stopped its work, so it doesn't matter how the lock ends.
      forget("a release has failed");
    }
  }

  /** With a reason, lets the sessions expire that may have the lock, as nothing else frees it. */
  private void forget(String reason) {
    synchronized (engine) {
      engine.locks.remove(this);
      if (reason != null) {
        sessions.forEach(session -> engine.end(session, reason));
      }
    }
  }

  // The methods below need the engine's monitor.

  /** Notes that the session has a new partner. Locks on the root and on acl never move. */
  void widen(Session session) {
    if (!session.partners.isEmpty() && sessions.contains(session) && !top.matches("acl|")) {
      sessions = Session.union(sessions, session.reach());
    }
  }

  void lose(String reason) {
    if (held) {
      stop(reason);
      forget(reason);
      engine.background(() -> Engine.log(lossMessage));
    }
  }

  /** Tells the program to stop relying on the lock. */
  void stop(String reason) {
    if (held) {
      held = false;
      lossMessage = "the lock " + name + " is lost: " + reason;
      if (holder != null) {
        holder.interrupt();
      }
      engine.callbacks.execute(() -> lost.complete(lossMessage));
    }
  }

  private boolean isSafe() {
    long now = Clock.now();
    for (Session session : sessions) {
      if (!session.isSafe(now)) {
        return false;
      }
    }
    return true;
  }
}

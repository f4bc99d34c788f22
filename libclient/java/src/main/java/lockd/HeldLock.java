// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/**
 * One grant of a lock. Once it has been lost or released, it stays so. Any thread may use it.
 */
public final class HeldLock implements AutoCloseable {
  private static final String UNKNOWN = "the outcome of an acquire is unknown";
  private static final String RELEASE_FAILED = "a release has failed";
  private static final long AT_RISK_MS = 3000; // See planRepeat().
  private static final long REPEAT_MS = 250; // How long a repeat may be postponed.
  /** The locks whose loss interrupts this thread. */
  private static final ThreadLocal<List<HeldLock>> ARMED = ThreadLocal.withInitial(ArrayList::new);

  // The engine's monitor guards the fields.
  final String top;
  /** The sessions that may have the lock. There are several only around a move in a group. */
  List<Session> sessions = List.of();
  boolean held;
  HeldLock nextUnreported;
  final Engine engine;
  private final String name;
  private Thread holder; // The thread to interrupt at a loss, or null.
  private long interruptBy; // Is 0 unless an interrupt is due.
  private long atRiskUntil; // Is 0 unless a full heap may swallow the interrupt.
  private final Object interrupting = new Object();
  private volatile Thread toInterrupt; // The holder, while another thread is to interrupt it.
  /** Whether returned work was cancelled. Nothing shows when such work ends. */
  volatile boolean hasCancelledWork;
  private long delayMs;
  private long handle;
  private long token;
  private String sequencer;
  private volatile String lossReason;
  private volatile boolean released;
  private volatile Loss[] losses = {};

  private final class Loss extends CompletableFuture<String> {
    @Override
    public boolean isDone() {
      if (!isValid() && lossReason != null) {
        end(lossMessage());
      }
      return super.isDone();
    }

    /** A program may wake all that wait for the loss in this way. */
    @Override
    public boolean complete(String value) {
      boolean isFirst = end(value);
      Stream.of(losses).forEach(other -> other.end(value));
      return isFirst;
    }

    boolean end(String value) {
      return super.complete(value);
    }

    boolean hasEnded() {
      return super.isDone();
    }
  }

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
      if (!held && holder == Thread.currentThread()) {
        deliverInterrupt();
      }
      return held;
    }
  }

  /** Throws "lock_lost", or after a release "not_held", unless the lock is valid. */
  public void check() {
    if (!isValid()) {
      throw lossReason != null ? new LockdException(LockdException.LOCK_LOST, lossMessage())
          : new LockdException("not_held", "the lock " + name + " was released");
    }
  }

  /**
   * Completes with the reason if the lock is lost, and never after a release. Its isDone() also
   * reads the clock. Canceling the future doesn't affect those that were in use before this call.
   */
  public CompletableFuture<String> lost() {
    synchronized (engine) {
      Loss last = losses.length == 0 ? null : losses[losses.length - 1];
      if (last != null && !last.hasEnded() && last.getNumberOfDependents() == 0) {
        return last;
      }
      Loss loss = new Loss();
      if (lossReason != null) {
        loss.end(lossMessage());
      } else if (held) {
        engine.reporter.prepare();
        losses = Stream.concat(Stream.of(losses).filter(old -> !old.hasEnded()), Stream.of(loss))
            .toArray(Loss[]::new);
      }
      return loss;
    }
  }

  /**
   * Releases the lock, even in an interrupted thread. If the cell doesn't confirm that within the
   * timeout, the client continues in the background. Further calls do nothing.
   *
   * @throws LockdException {@code lock_lost} if the lock didn't last until now
   */
  @Override
  public void close() {
    try {
      if (stopRelying()) {
        giveBack(Clock.after(engine.settings.timeout));
      }
    } catch (Error e) {
      letExpire(RELEASE_FAILED);
      throw e;
    }
  }

  /** Call after an error that leaves the program without this object. Allocates no memory. */
  void disown() {
    if (!released) {
      letExpire(UNKNOWN);
    }
  }

  /** The timer will stop renewing the lock's sessions, whose end frees it. */
  private void letExpire(String reason) {
    synchronized (engine) {
      cancelOwnInterrupt();
      released = true;
      held = false;
      lossReason = lossReason != null ? lossReason : reason;
      engine.mustCheckLocks = true;
    }
  }

  /** Returns whether the lock must be released. */
  private boolean stopRelying() {
    synchronized (engine) {
      cancelOwnInterrupt();
      if (released) {
        return false;
      }
      released = true;
      if (holder == Thread.currentThread()) {
        ARMED.get().remove(this);
      }
      if (!isValid()) {
        cancelOwnInterrupt(); // The loss may be new.
        settleInterrupt();
      }
      check();
      held = false;
      return true;
    }
  }

  private void cancelOwnInterrupt() {
    if (holder == Thread.currentThread()) {
      interruptBy = 0;
      atRiskUntil = 0;
    }
  }

  /**
   * The exception of close() replaces the interrupt that this loss has caused. That interrupt may
   * also stand for the loss of an outer lock, and the program may have consumed it for this one.
   */
  private void settleInterrupt() {
    if (holder == Thread.currentThread()) {
      deliverInterrupt();
      Thread.interrupted();
    }
    if (hasThreadLostLock()) {
      Thread.currentThread().interrupt();
    }
  }

  static boolean isThreadArmed() {
    return ARMED.get().stream().anyMatch(lock -> !lock.released);
  }

  static boolean hasThreadLostLock() {
    return ARMED.get().stream().anyMatch(lock -> lock.lossReason != null && !lock.released);
  }

  /** Such a thread waits for the shutdown hooks, and never resumes its work. */
  private static boolean isExiting(Thread thread) {
    return thread.getState() != Thread.State.RUNNABLE && Stream.of(thread.getStackTrace())
        .anyMatch(frame -> frame.getClassName().equals("java.lang.Shutdown"));
  }

  /** Gives the holder as much time to stop as it has after any other loss. */
  void awaitHolder(long stoppedAt) {
    boolean interrupted = Thread.interrupted();
    long deadline = stoppedAt + Session.STOP_MS + delayMs;
    while ((!released && holder.isAlive() && !isExiting(holder) || hasCancelledWork)
        && Clock.now() < deadline) {
      try {
        Thread.sleep(5);
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Whether the holder has handled the loss. It needn't have closed the lock. */
  private boolean isLossConsumed() {
    synchronized (engine) {
      if (lossReason == null || interruptBy != 0) {
        return false;
      }
      deliverInterrupt();
      return !Thread.currentThread().isInterrupted();
    }
  }

  /** Makes a loss interrupt this thread. */
  void arm() {
    ARMED.get().removeIf(old -> old.released || old.isLossConsumed());
    ARMED.get().add(this);
    synchronized (engine) {
      holder = Thread.currentThread();
      // The call also loads the class of the states while there is memory.
      if (holder.getState() == Thread.State.RUNNABLE && !held) {
        holder.interrupt();
      }
    }
  }

  /** Runs the program's callbacks, each future's in a thread of its own if there is one. */
  void completeLost(Threads callbacks) {
    String message = lossMessage();
    for (Loss loss : losses) {
      try {
        callbacks.start(() -> loss.end(message));
      } catch (RuntimeException | Error noThread) {
        loss.end(message);
      }
    }
  }

  boolean isLost() {
    return lossReason != null;
  }

  /** Like close(), but also throws if a callback has closed the lock after its loss. */
  void endBlock() {
    close();
    if (lossReason != null) {
      settleInterrupt();
      check();
    }
  }

  private String lossMessage() {
    try {
      return "the lock ".concat(name).concat(" is lost: ").concat(lossReason);
    } catch (OutOfMemoryError e) {
      return lossReason;
    }
  }

  /** Returns false if the program couldn't rely on the grant, and must ask again. */
  boolean acquire(Call call, long deadline) throws InterruptedException {
    call.before = call.before.andThen(link -> {
      if (handle == 0) {
        handle = ++engine.lastHandle;
        call.params.addProperty("handle", handle);
        delayMs = Json.number(call.params, "lock_delay_ms");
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
      JsonObject grant = call.runAcquire(deadline);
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
    call.waitUntil = Clock.NEVER;
    if (token != 0 || request(call, Clock.NEVER)) {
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
      engine.background(() -> finishRelease(call, Clock.NEVER));
      Engine.log("the cell hasn't confirmed the release of " + name + " yet");
    } catch (LockdException e) {
      // The program has already stopped its work, so it doesn't matter how the lock ends.
      forget(RELEASE_FAILED);
    }
  }

  /** With a reason, lets the sessions expire that may have the lock, as nothing else frees it. */
  private void forget(String reason) {
    synchronized (engine) {
      if (reason != null) {
        sessions.forEach(session -> engine.end(session, reason));
      }
      engine.locks.remove(this);
    }
  }

  // The methods below need the engine's monitor.

  /** Notes that the session has a new partner. Locks on the root and on acl never move. */
  void widen(Session session) {
    if (!session.partners.isEmpty() && sessions.contains(session) && !top.matches("acl|")) {
      sessions = Session.union(sessions, session.reach());
    }
  }

  boolean hasOtherHolder() {
    return held && holder != null && holder != Thread.currentThread();
  }

  void lose(String reason) {
    stop(reason);
    try {
      forgetIfLost();
    } catch (OutOfMemoryError e) { // The timer repeats it, and isValid() still gives its answer.
      engine.mustCheckLocks = true;
    }
  }

  /** Allocates no memory. */
  void stopIfUnsafe() {
    if (held && !isSafe()) {
      stop(Engine.LEASE_OVER);
    }
    planRepeat();
    interruptIfDue();
  }

  /**
   * An interrupt that has become an OutOfMemoryError is gone, and the holder may work on. It is
   * therefore repeated if the heap was full before the holder took it, or soon afterwards.
   */
  private void planRepeat() {
    if (atRiskUntil == 0 || interruptBy != 0) {
      return;
    }
    if (!holder.isAlive()) {
      atRiskUntil = 0;
    } else if (engine.mayLackMemory) {
      interruptBy = Clock.now() + REPEAT_MS;
    } else if (toInterrupt != null || holder.isInterrupted()) {
      atRiskUntil = Clock.now() + AT_RISK_MS;
    } else if (Clock.now() >= atRiskUntil) {
      atRiskUntil = 0;
    }
  }

  boolean mayMissInterrupt() {
    return atRiskUntil != 0;
  }

  /**
   * In a full heap, a waiting thread would get an OutOfMemoryError instead of its
   * InterruptedException, and a virtual one might never wake up. Its interrupt is therefore
   * postponed, but only a little, because it may work between two looks at its state.
   */
  private void interruptIfDue() {
    if (interruptBy == 0) {
      return;
    }
    Thread.State state = holder.getState();
    if (!engine.lacksMemory || engine.closed || Clock.now() >= interruptBy
        || state != Thread.State.WAITING && state != Thread.State.TIMED_WAITING) {
      interruptBy = engine.mayLackMemory ? Clock.now() + REPEAT_MS : 0;
      atRiskUntil = Clock.now() + AT_RISK_MS;
      toInterrupt = holder;
      if (state != Thread.State.RUNNABLE || holder == Thread.currentThread()
          || engine.lacksMemory || !handOverInterrupt()) {
        deliverInterrupt();
      }
    }
  }

  /**
   * An interrupt closes the FileChannel that its target uses, and waits for the disk to do so. That
   * must not delay the other holders. Returns false if there is no thread for it.
   */
  private boolean handOverInterrupt() {
    try {
      engine.reporter.callbacks.start(this::deliverInterrupt);
      return true;
    } catch (RuntimeException | Error noThread) {
      return false;
    }
  }

  /** Doesn't need the monitor. When this returns, no interrupt is on its way. */
  private void deliverInterrupt() {
    synchronized (interrupting) {
      Thread target = toInterrupt;
      if (target != null) {
        toInterrupt = null;
        target.interrupt();
      }
    }
  }

  /** Tells the program to stop relying on the lock, and allocates no memory. */
  void stop(String reason) {
    if (held) {
      held = false;
      lossReason = reason;
      engine.mustCheckLocks = true;
      if (losses.length > 0) {
        engine.reporter.report(this);
      }
      interruptBy = holder == null ? 0 : latestInterrupt();
      interruptIfDue();
    }
  }

  /** The middle of the margin, or a time in the past if a session has ended. */
  private long latestInterrupt() {
    long latest = Clock.NEVER;
    for (int i = 0; i < sessions.size(); i++) {
      Session session = sessions.get(i);
      long middle = (session.safeUntil + session.leaseUntil) / 2;
      latest = Math.min(latest, session.endReason == null ? Math.max(middle, 1) : 1);
    }
    return latest;
  }

  void forgetIfLost() {
    if (interruptBy != 0 && !mayMissInterrupt()) { // The first interrupt is still due.
      engine.mustCheckLocks = true;
    } else if (lossReason != null && !engine.closed && engine.locks.contains(this)) {
      if (mayMissInterrupt()) {
        engine.lostLocks.add(this);
      }
      forget(lossReason);
      engine.background(() -> Engine.log(lossMessage()));
    }
  }

  private boolean isSafe() {
    long now = Clock.now();
    for (int i = 0; i < sessions.size(); i++) {
      if (!sessions.get(i).isSafe(now)) {
        return false;
      }
    }
    return true;
  }
}

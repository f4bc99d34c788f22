// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/**
 * Describes a lock to acquire. Locks aren't reentrant, so threads exclude each other as processes
 * do. An interrupt abandons the wait.
 *
 * <p>A request can be used again, but only in one mode. Call {@link LockdClient#lock} once for your
 * readers, and once for your writers.
 */
public final class LockRequest {
  private static final long REPLY_MS = 2000; // How long after a timeout the refusal may arrive.
  private static final long REPEAT_MS = 100;

  /**
   * Work under a lock.
   *
   * @param <T> its result
   * @param <E> its checked exception
   */
  @FunctionalInterface
  public interface Work<T, E extends Exception> {
    /** Is interrupted if the lock is lost. */
    T run(HeldLock lock) throws E, InterruptedException;
  }

  private final LockdClient client;
  private final LockOptions options;
  private final JsonObject mode;

  LockRequest(LockdClient client, String name) {
    this(client, new LockOptions(client.engine.unusedRequests, name), new JsonObject());
  }

  private LockRequest(LockdClient client, LockOptions options, JsonObject mode) {
    this.client = client;
    this.options = options;
    this.mode = mode;
  }

  /** Returns a request that holds the lock together with other shared holders. */
  public LockRequest shared() {
    return new LockRequest(client, options, options.changeMode(mode, "mode", "shared"));
  }

  /** Returns a request for a semaphore with this many holders. All clients must pass the same. */
  public LockRequest places(int holders) {
    return new LockRequest(client, options, options.changeMode(mode, "places", holders));
  }

  /** Deletes the lock's file when it has no holder or waiter, if this request creates the file. */
  public LockRequest ephemeral() {
    return with("ephemeral", true);
  }

  /** If the holder's lease ends, the cell grants the lock to no other client for this long. */
  public LockRequest lockDelay(Duration delay) {
    // The cell refuses -1, whereas 0 would mean none.
    return with("lock_delay_ms", delay.toMillis() == 0 && !delay.isZero() ? -1 : delay.toMillis());
  }

  /**
   * Interrupts the acquiring thread if the lock is lost before it is closed. A full heap can
   * swallow an interrupt, so it is then repeated until that thread closes the lock.
   */
  public LockRequest interruptOnLoss() {
    options.interruptOnLoss = true;
    return this;
  }

  /** Waits for the lock, and creates its file if necessary. */
  public HeldLock acquire() throws InterruptedException {
    return armed(request(Clock.NEVER, Clock.NEVER)).get();
  }

  /** Waits for the lock for at most this long. With zero, the lock must be free. */
  public Optional<HeldLock> tryAcquire(Duration timeout) throws InterruptedException {
    try {
      return armed(request(timeout));
    } catch (LockdException e) {
      if (e.is("locked", "lock_delay")) {
        return Optional.empty();
      }
      throw e;
    }
  }

  /**
   * Runs the work under the lock, and interrupts it if the lock is lost. If the work returns a
   * future or a thread, also within collections, maps or other futures, the lock is held until they
   * have ended, even after an interrupt. A loss cancels them.
   *
   * @throws LockdException {@code lock_lost} if the lock didn't last until the end. The work's own
   *     exception, such as InterruptedException, is then the cause.
   */
  public <T, E extends Exception> T withLock(Work<T, E> work) throws E, InterruptedException {
    Objects.requireNonNull(work);
    return run(request(Clock.NEVER, Clock.NEVER), work);
  }

  /** Like withLock(work), but fails with "locked" or "lock_delay" after waiting this long. */
  public <T, E extends Exception> T withLock(Duration timeout, Work<T, E> work)
      throws E, InterruptedException {
    Objects.requireNonNull(work);
    return run(request(timeout), work);
  }

  /**
   * Waits until this client leads the election, with the given value. To change the value, write it
   * with {@link WriteOption#ifHeld}. To resign, close the result.
   */
  public HeldLock campaign(byte[] value) throws InterruptedException {
    Op.put(options.name, value); // Refuses a bad value before the wait.
    while (true) {
      HeldLock lock = request(Clock.NEVER, Clock.NEVER);
      try {
        if (proclaim(lock, value)) {
          return armed(lock).get();
        }
      } catch (Error e) {
        lock.disown();
        throw e;
      }
    }
  }

  /** Releases the lock unless the client leads afterwards. */
  private boolean proclaim(HeldLock lock, byte[] value) throws InterruptedException {
    boolean leads = false;
    try {
      client.put(options.name, value, WriteOption.ifHeld(lock.sequencer()));
      leads = lock.isValid();
    } catch (LockdException e) {
      if (lock.isValid() && !e.is(LockdException.UNAVAILABLE, LockdException.UNKNOWN_OUTCOME)) {
        throw e;
      }
    } finally {
      if (!leads) {
        client.engine.background(lock::close);
      }
    }
    return leads;
  }

  private LockRequest with(String parameter, Object value) {
    options.set(parameter, value);
    return this;
  }

  private static <T, E extends Exception> T run(HeldLock lock, Work<T, E> work)
      throws E, InterruptedException {
    try {
      lock.arm();
      return LockedWork.run(lock, work);
    } catch (Error e) {
      lock.disown();
      throw e;
    }
  }

  /** Also makes the result of tryAcquire(), because that needs memory too. */
  private Optional<HeldLock> armed(HeldLock lock) {
    try {
      if (options.interruptOnLoss) {
        lock.arm();
      }
      return Optional.of(lock);
    } catch (Error e) {
      lock.disown();
      throw e;
    }
  }

  private HeldLock request(Duration timeout) throws InterruptedException {
    long waitUntil = Clock.after(timeout);
    return timeout.isZero() || timeout.isNegative() ? request(0, client.deadline())
        : request(waitUntil, Math.max(waitUntil, waitUntil + REPLY_MS));
  }

  /** With a waitUntil of 0, the lock must be free. */
  private HeldLock request(long waitUntil, long deadline) throws InterruptedException {
    String name = options.name;
    while (true) {
      Call call =
          new Call(client.engine, "lock.acquire", name, Session.Purpose.LOCKS, options.use(mode));
      call.waitUntil = waitUntil != 0 ? waitUntil : Clock.NEVER;
      call.before = link -> {
        if (waitUntil != Clock.NEVER && waitUntil - Clock.now() < Integer.MAX_VALUE) {
          call.params.addProperty("wait_ms", Math.max(0, waitUntil - Clock.now()));
        }
      };
      HeldLock lock = new HeldLock(client.engine, name);
      try {
        if (lock.acquire(call, deadline)) {
          return lock;
        }
      } catch (Error e) {
        lock.disown();
        throw e;
      }
      Clock.pause(REPEAT_MS, deadline);
      if (Clock.now() >= deadline) {
        throw call.timeout();
      }
    }
  }
}

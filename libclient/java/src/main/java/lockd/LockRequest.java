// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.time.Duration;
import java.util.Optional;

/**
 * Describes a lock to acquire. Locks aren't reentrant, so threads exclude each other as processes
 * do. An interrupt abandons the wait.
 */
public final class LockRequest {
  private static final long REPLY_MS = 2000; // How long after a timeout the refusal may arrive.
  private static final long REPEAT_MS = 100;

  private final LockdClient client;
  private final String name;
  private final JsonObject params;
  private boolean interruptOnLoss;

  LockRequest(LockdClient client, String name) {
    this.client = client;
    this.name = Names.full(name);
    params = Json.of("name", this.name, "parents", true);
  }

  /** Holds the lock together with other shared holders. */
  public LockRequest shared() {
    return with("mode", "shared");
  }

  /** Makes the lock a semaphore with this many holders. All clients must pass the same number. */
  public LockRequest places(int holders) {
    return with("places", holders);
  }

  /** Deletes the lock's file when it has no holder or waiter, if this request creates the file. */
  public LockRequest ephemeral() {
    return with("ephemeral", true);
  }

  /** If the holder's lease ends, the cell grants the lock to no other client for this long. */
  public LockRequest lockDelay(Duration delay) {
    return with("lock_delay_ms", delay.toMillis());
  }

  /** Interrupts the acquiring thread if the lock is lost before it is closed. */
  public LockRequest interruptOnLoss() {
    interruptOnLoss = true;
    return this;
  }

  /** Waits for the lock, and creates its file if necessary. */
  public HeldLock acquire() throws InterruptedException {
    return armed(request(Clock.NEVER, Clock.NEVER));
  }

  /** Waits for the lock for at most this long. With zero, the lock must be free. */
  public Optional<HeldLock> tryAcquire(Duration timeout) throws InterruptedException {
    long waitUntil = Clock.after(timeout);
    long deadline = timeout.isZero() || timeout.isNegative() ? client.deadline()
        : Math.max(waitUntil, waitUntil + REPLY_MS);
    try {
      return Optional.of(armed(request(waitUntil, deadline)));
    } catch (LockdException e) {
      if (e.is("locked", "lock_delay")) {
        return Optional.empty();
      }
      throw e;
    }
  }

  /**
   * Waits until this client leads the election, with the given value. To change the value, write it
   * with {@link WriteOption#ifHeld}. To resign, close the result.
   */
  public HeldLock campaign(byte[] value) throws InterruptedException {
    Op.put(name, value); // Refuses a bad value before the wait.
    while (true) {
      HeldLock lock = request(Clock.NEVER, Clock.NEVER);
      boolean leads = false;
      try {
        client.put(name, value, WriteOption.ifHeld(lock.sequencer()));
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
      if (leads) {
        return armed(lock);
      }
    }
  }

  private LockRequest with(String parameter, Object value) {
    Json.set(params, parameter, value);
    return this;
  }

  private HeldLock armed(HeldLock lock) {
    synchronized (client.engine) {
      lock.holder = interruptOnLoss ? Thread.currentThread() : null;
      if (interruptOnLoss && !lock.held) {
        lock.holder.interrupt();
      }
    }
    return lock;
  }

  private HeldLock request(long waitUntil, long deadline) throws InterruptedException {
    while (true) {
      Call call =
          new Call(client.engine, "lock.acquire", name, Session.Purpose.LOCKS, params.deepCopy());
      call.before = link -> {
        if (waitUntil != Clock.NEVER && waitUntil - Clock.now() < Integer.MAX_VALUE) {
          call.params.addProperty("wait_ms", Math.max(0, waitUntil - Clock.now()));
        }
      };
      HeldLock lock = new HeldLock(client.engine, name);
      if (lock.acquire(call, deadline)) {
        return lock;
      }
      Clock.pause(REPEAT_MS, deadline);
      if (Clock.now() >= deadline) {
        throw call.timeout();
      }
    }
  }
}

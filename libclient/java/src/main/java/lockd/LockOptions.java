// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * What the requests that come from one call of LockdClient.lock() share.
 *
 * <p>shared() and places() return a new request with the new mode. Programs for release 0.4.0 may
 * ignore that result, because those calls changed the request itself. So the old request takes the
 * new mode where nothing else can be meant, and is refused otherwise.
 */
final class LockOptions {
  private static final AtomicBoolean HAS_WARNED = new AtomicBoolean();

  final String name;
  volatile boolean interruptOnLoss;
  private final UnusedRequests unused;
  private final Reference<?> reference;
  private final JsonObject params; // With the newest mode.
  private final JsonObject newestMode = new JsonObject();
  private Thread changer; // The thread that has last changed the mode.
  private Reference<JsonObject> result; // The mode of the request that this change returned.
  private boolean isModeInUse; // A request that has the mode itself has asked for the lock.
  private boolean isLent; // A request from before the change has used the new mode.

  LockOptions(UnusedRequests unused, String name) {
    this.unused = unused;
    this.name = Names.full(name);
    params = Json.of("name", this.name, "parents", true);
    reference = unused.add(this, name);
  }

  synchronized void set(String parameter, Object value) {
    Json.set(params, parameter, value);
  }

  /** Returns a request's mode with the change. */
  synchronized JsonObject changeMode(JsonObject mode, String parameter, Object value) {
    JsonObject changed = mode.deepCopy();
    Json.set(changed, parameter, value);
    Json.set(newestMode, parameter, value);
    set(parameter, value);
    changer = Thread.currentThread();
    result = new WeakReference<>(changed);
    return changed;
  }

  /** Whether the program has dropped the result of the last change.  Only the collector knows. */
  private boolean isResultIgnored() {
    if (result.get() != null) {
      System.gc();
    }
    return result.get() == null;
  }

  /** Returns the parameters for an acquire by a request that has this mode. */
  JsonObject use(JsonObject mode) {
    unused.used(reference);
    JsonObject copy;
    synchronized (this) {
      copy = params.deepCopy();
      boolean isNewest = mode.equals(newestMode);
      if (isNewest ? isLent
          : isModeInUse || (changer != Thread.currentThread() && !isResultIgnored())) {
        throw new IllegalStateException("the mode of this request for " + name + " is unclear, "
            + "because shared() or places() was called for another use; call client.lock() once "
            + "for each mode, and use the result of shared() or places()");
      }
      if (isNewest) {
        isModeInUse |= mode.size() > 0;
        return copy;
      }
      isLent = true;
    }
    if (!HAS_WARNED.getAndSet(true)) {
      Engine.log("this request for " + name + " isn't exclusive, because shared() or places() was "
          + "called on it; use the result of those calls, and client.lock() once for each mode");
    }
    return copy;
  }
}

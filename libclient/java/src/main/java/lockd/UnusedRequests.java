// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.lang.ref.Reference;
import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Warns once of a statement such as `client.lock("x");`, which locks nothing. */
final class UnusedRequests {
  private final Map<Reference<?>, String> names = new ConcurrentHashMap<>();
  private final ReferenceQueue<Object> collected = new ReferenceQueue<>();
  private boolean hasWarned;

  /** Pass the result to used(). */
  Reference<?> add(Object request, String name) {
    Reference<?> reference = new WeakReference<>(request, collected);
    names.put(reference, name);
    return reference;
  }

  void used(Reference<?> reference) {
    names.remove(reference);
  }

  /**
   * Returns the warning, or null. While the client is open, only a request that is garbage counts,
   * because the program may keep one for later.
   */
  synchronized String check(boolean isClosed) {
    String unused = isClosed ? names.values().stream().findAny().orElse(null) : null;
    for (Reference<?> gone = collected.poll(); gone != null; gone = collected.poll()) {
      String name = names.remove(gone);
      unused = name != null ? name : unused;
    }
    if (unused == null || hasWarned) {
      return null;
    }
    hasWarned = true;
    return "the program has called lock(\"" + unused + "\") but never used the result; lock() "
        + "locks nothing without acquire(), tryAcquire(), campaign() or withLock()";
  }
}

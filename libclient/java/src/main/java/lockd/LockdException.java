// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.List;

/**
 * Any error of this library. Its {@link #code()} is one of the cell's error words, such as
 * {@code locked}, {@code conflict} or {@code denied}, or one of the constants below.
 */
public final class LockdException extends RuntimeException {
  /** The call has timed out, and had no effect. */
  public static final String UNAVAILABLE = "unavailable";
  /** The write may or may not take effect. */
  public static final String UNKNOWN_OUTCOME = "unknown_outcome";
  /** The lock has ended without a release. */
  public static final String LOCK_LOST = "lock_lost";
  /** An argument or a setting is wrong. */
  public static final String INVALID = "invalid_params";
  /** The client or the watch is closed. */
  public static final String CLOSED = "closed";

  static final String DENIED = "denied";
  static final String EXPIRED = "session_expired";
  private static final long serialVersionUID = 1;

  private final String code;
  /** The error's data; see docs/reference/protocol/README.md. */
  final transient JsonObject data;

  LockdException(String code, String message, JsonObject data) {
    super(message);
    this.code = code;
    this.data = data;
  }

  LockdException(String code, String message) {
    this(code, message, new JsonObject());
  }

  public String code() {
    return code;
  }

  /** Whether the code is one of these. */
  public boolean is(String... codes) {
    return List.of(codes).contains(code);
  }

  /** The error of an attempt that is worth repeating. */
  static LockdException retryable(String message, boolean maybeExecuted) {
    return new LockdException(
        UNAVAILABLE, message, Json.of("retry", "same", "maybe_executed", maybeExecuted));
  }

  static LockdException invalid(String message) {
    return new LockdException(INVALID, message);
  }

  /** Adds the name of a request to the cell's error. */
  LockdException about(String name) {
    return !data.has("code") || name.isEmpty() ? this
        : new LockdException(code, "\"" + name + "\": " + getMessage(), data);
  }

  String retry() {
    return Json.text(data, "retry");
  }
}

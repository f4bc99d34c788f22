// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.time.Duration;

/** Changes a write or a deletion. */
public final class WriteOption {
  final String parameter;
  final Object value;

  private WriteOption(String parameter, Object value) {
    this.parameter = parameter;
    this.value = value;
  }

  /** Fails with "conflict" at another generation. With 0, the file must be missing. */
  public static WriteOption ifGeneration(long generation) {
    return new WriteOption("if_generation", generation);
  }

  /** Fails with "not_held" unless this lock is still held when the cell executes the call. */
  public static WriteOption ifHeld(String sequencer) {
    return new WriteOption("if_held", sequencer);
  }

  /** The cell deletes the file when it hasn't been written for this long. Zero means never. */
  public static WriteOption ttl(Duration ttl) {
    return new WriteOption("ttl_ms", ttl.isZero() ? 0 : Math.max(1, ttl.toMillis()));
  }
}

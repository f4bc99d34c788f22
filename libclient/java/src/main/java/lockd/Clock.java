// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.LongSupplier;

/**
 * A monotonic clock, in milliseconds, that also runs while the machine sleeps.
 *
 * <p>The uptime includes sleep, but is coarse and slow to read. The clock therefore reads it only
 * when the wall clock has jumped, which it does after every sleep.
 */
final class Clock {
  static final long NEVER = Long.MAX_VALUE;
  private static final long JUMP_MS = 20;
  // Stays open, because the process may have no free descriptor later.
  private static final RandomAccessFile UPTIME = openUptime();
  private static final byte[] UPTIME_TEXT = new byte[64]; // The heap may be full later.
  private static final Clock SYSTEM =
      new Clock(() -> System.nanoTime() / 1_000_000, System::currentTimeMillis, Clock::uptime);

  private final LongSupplier monotonic;
  private final LongSupplier wall;
  private final LongSupplier sinceBoot;
  private final long origin;
  private final long bootOffset;
  private long wallOffset;
  private long slept;

  Clock(LongSupplier monotonic, LongSupplier wall, LongSupplier sinceBoot) {
    this.monotonic = monotonic;
    this.wall = wall;
    this.sinceBoot = sinceBoot;
    bootOffset = sinceBoot.getAsLong() - monotonic.getAsLong();
    origin = monotonic.getAsLong() - 1; // Times are above 0.
    wallOffset = wall.getAsLong() - monotonic.getAsLong();
  }

  synchronized long read() {
    long at = monotonic.getAsLong();
    long offset = wall.getAsLong() - at;
    if (Math.abs(offset - wallOffset) > JUMP_MS) {
      slept = Math.max(slept, sinceBoot.getAsLong() - monotonic.getAsLong() - bootOffset);
      wallOffset = offset;
    }
    return at - origin + slept;
  }

  static long now() {
    return SYSTEM.read();
  }

  /** The deadline for a timeout. */
  static long after(Duration timeout) {
    return timeout.toDays() > 365_000 ? NEVER
        : now() + (timeout.isNegative() ? 0 : timeout.toMillis());
  }

  /** Sleeps for between a half and one and a half times this long, but not beyond the deadline. */
  static void pause(long ms, long deadline) throws InterruptedException {
    long jittered = ms / 2 + ThreadLocalRandom.current().nextLong(ms + 1);
    Thread.sleep(Math.max(0, Math.min(jittered, deadline - now())));
  }

  /** Doubles firstMs for each failure, up to limitMs. */
  static long backoff(long firstMs, long limitMs, int failures) {
    return Math.min(firstMs << Math.min(failures, 16), limitMs);
  }

  /** Without Linux's uptime, setting the wall clock forward also shortens a lease. */
  static synchronized long uptime() {
    try {
      if (UPTIME != null) {
        UPTIME.seek(0);
        int size = UPTIME.read(UPTIME_TEXT);
        if (size > 0) {
          return parseUptime(size);
        }
      }
    } catch (IOException expected) {
      // The wall clock is far ahead of the uptime, so all leases end.
    }
    return System.currentTimeMillis();
  }

  /** The text begins with the seconds, as in "350.47 ". */
  private static long parseUptime(int size) {
    long digits = 0;
    long divisor = 0; // Until the decimal point.
    for (int i = 0; i < size && UPTIME_TEXT[i] != ' '; i++) {
      if (UPTIME_TEXT[i] == '.') {
        divisor = 1;
      } else {
        digits = 10 * digits + UPTIME_TEXT[i] - '0';
        divisor *= 10;
      }
    }
    return 1000 * digits / Math.max(divisor, 1);
  }

  private static RandomAccessFile openUptime() {
    try {
      return new RandomAccessFile("/proc/uptime", "r");
    } catch (IOException e) {
      return null;
    }
  }
}

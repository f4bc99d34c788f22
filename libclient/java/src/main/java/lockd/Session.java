// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Semaphore;

/** A session in one cell. The engine's monitor guards its fields. */
final class Session {
  static final long STOP_MS = 3000; // To stop before the lease really ends.
  private static final int ACK_RANGES_MAX = 16;
  static final int WINDOW = 128; // The cell stores at most 256 unacknowledged outcomes.

  /**
   * A client has two sessions in a cell. If it wrote in the session of its locks, a deletion could
   * silently end one of them, and a paused write would hold up their release.
   */
  enum Purpose {
    LOCKS, WRITES
  }

  final Cell cell;
  final String key;
  final String id;
  /** Limits the attempts in flight. */
  final Semaphore window = new Semaphore(WINDOW);
  long leaseMs;
  /** Until when the program may rely on the session's locks. */
  long safeUntil;
  /** Until when the cell is certain to have the session. */
  long leaseUntil;
  long keepAliveAt = Clock.NEVER;
  /** Why the client no longer renews the session. */
  String endReason;

  /** The sessions in other cells to which its locks may pass. */
  List<Session> partners = List.of();
  /** A request to change the partners may still take effect. */
  boolean bindingInDoubt;
  /** When the binding last changed; NEVER while it is changing. */
  long boundAt;

  private long lastNumber;
  private final List<Long> open = new ArrayList<>(); // Ascending.
  private int turn; // Where in `open` the next acknowledgement continues.

  Session(Cell cell, JsonObject opened, long sentAt) {
    this.cell = cell;
    key = Json.text(opened, "session");
    id = Json.text(opened, "session_id");
    renew(sentAt, opened);
  }

  void renew(long sentAt, JsonObject result) {
    leaseMs = Json.number(result, "lease_ms");
    long driftMs = leaseMs / 100;
    // A sixth of the lease covers a time daemon, which can slow the clock by up to a tenth.
    long marginMs = Math.max(Math.min(leaseMs / 4, STOP_MS), leaseMs / 6);
    leaseUntil = Math.max(leaseUntil, sentAt + leaseMs - driftMs);
    safeUntil = Math.max(safeUntil, sentAt + leaseMs - driftMs - marginMs);
    keepAliveAt = Math.min(keepAliveAt, sentAt + leaseMs / 3); // The lease may have shrunk.
  }

  boolean isSafe(long at) {
    return endReason == null && at < safeUntil;
  }

  /** This session, and all to which its locks may pass. */
  List<Session> reach() {
    List<Session> reached = List.of(this);
    for (int i = 0; i < reached.size(); i++) {
      reached = union(reached, reached.get(i).partners);
    }
    return reached;
  }

  static List<Session> union(List<Session> first, List<Session> second) {
    List<Session> all = new ArrayList<>(first);
    second.stream().filter(session -> !first.contains(session)).forEach(all::add);
    return all;
  }

  long takeNumber() {
    open.add(++lastNumber);
    return lastNumber;
  }

  /** The command won't be sent again. */
  void finish(long number) {
    open.remove(Collections.binarySearch(open, number));
  }

  /** The parameter for an open command: the floor, and in turns the gaps between open numbers. */
  void appendAck(StringBuilder text) {
    text.append('[').append(open.get(0) - 1);
    int ranges = 0;
    int at = turn + 1 < open.size() ? turn : 0;
    long last = open.get(open.size() - 1);
    // The numbers that remain have no gap if they are as many as their span.
    for (; last - open.get(at) >= open.size() - at && ranges < ACK_RANGES_MAX; at++) {
      if (open.get(at) + 1 < open.get(at + 1)) {
        text.append(",[").append(open.get(at) + 1).append(',').append(open.get(at + 1) - 1);
        text.append(']');
        ranges++;
      }
    }
    turn = ranges == ACK_RANGES_MAX ? at : 0;
    text.append(']');
  }
}

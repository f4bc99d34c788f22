// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;

/**
 * The events of a watch, across failovers and moves. One thread takes them, and any thread may
 * close the watch.
 */
public final class Watch implements AutoCloseable {
  private static final int QUEUE_MAX = 4096; // With this many unread events, the watch pauses.
  private static final long RESUMING_MS = 250; // The task may never run if the client is closed.

  /** The watched node itself, the children of a directory, or a whole subtree. */
  public enum Scope {
    NODE, CHILDREN, SUBTREE
  }

  /** After a GAP, changes may be missing, so read the files again. */
  public enum Kind {
    CREATED, WRITTEN, DELETED, ACL_CHANGED, GRANTED, RELEASED, CONTENDED, GAP
  }

  /**
   * A change.
   *
   * @param name the node's full name; empty for most gaps
   * @param cursor resumes a watch after this event
   * @param content the new content, if it was requested and has at most 4 KiB
   */
  public record Event(
      Kind kind, String name, long revision, String cursor, Optional<byte[]> content) {}

  /** Describes a watch to start. */
  public static final class Request {
    private final LockdClient client;
    private final JsonObject params;

    Request(LockdClient client, String name) {
      this.client = client;
      params = Json.of("name", Names.full(name), "cursor", "");
    }

    public Request scope(Scope scope) {
      return with("scope", scope.name().toLowerCase(Locale.ROOT));
    }

    /** Selects from "content", "child", "delete", "acl", "lock" and "conflict"; by default all. */
    public Request kinds(String... kinds) {
      JsonArray list = new JsonArray();
      Arrays.stream(kinds).forEach(kind -> list.add(Json.of("kind", kind).get("kind")));
      return with("kinds", list);
    }

    /** Includes the new content in events. */
    public Request content() {
      return with("content", true);
    }

    /** Resumes after the event with this cursor, instead of starting now. */
    public Request after(String cursor) {
      return with("cursor", cursor);
    }

    /** Returns once the watch is set. To miss no change, read the files afterwards. */
    public Watch start() throws InterruptedException {
      Watch watch = new Watch(client.engine, params.deepCopy());
      watch.add(client.deadline());
      return watch;
    }

    private Request with(String parameter, Object value) {
      Json.set(params, parameter, value);
      return this;
    }
  }

  private final Engine engine;
  private final String name;
  private final JsonObject params; // With the latest cursor.
  private final Queue<JsonObject> queue = new ArrayDeque<>();
  private final Signal changed = new Signal();
  private Link link; // Where the watch is set or requested.
  private long number;
  private boolean isSet;
  private boolean resuming;
  private LockdException failure;
  private volatile boolean closed;

  private Watch(Engine engine, JsonObject params) {
    this.engine = engine;
    this.params = params;
    name = Json.text(params, "name");
  }

  /** Waits for the next event. Throws "closed" if the watch or the client is closed. */
  public Event take() throws InterruptedException {
    return next(Clock.NEVER).orElseThrow();
  }

  /** Like take(), but waits for at most this long. */
  public Optional<Event> poll(Duration timeout) throws InterruptedException {
    return next(Clock.after(timeout));
  }

  @Override
  public synchronized void close() {
    closed = true;
    queue.clear();
    detach();
  }

  boolean isClosed() {
    return closed;
  }

  synchronized void discardEvents() {
    queue.clear();
  }

  /** Returns false at the deadline. */
  boolean awaitEvent(long deadline) throws InterruptedException {
    return await(() -> !queue.isEmpty(), deadline);
  }

  /** Returns the link on which the watch is set, or null if the watch is paused. */
  Link awaitLink(long deadline) throws InterruptedException, TimeoutException {
    if (!await(() -> isSet && link != null || queue.size() >= QUEUE_MAX, deadline)) {
      throw new TimeoutException();
    }
    synchronized (this) {
      return isSet ? link : null;
    }
  }

  /** Takes the queued events up to a revision. Fails if the watch has left the link. */
  synchronized List<JsonObject> takeUpTo(long revision, Link expected) {
    List<JsonObject> events = new ArrayList<>();
    while (!queue.isEmpty() && Json.number(queue.peek(), "revision") <= revision) {
      events.add(queue.remove());
    }
    if (link != expected || link == null) {
      throw LockdException.retryable("the watch has paused", false);
    }
    return events;
  }

  private Optional<Event> next(long deadline) throws InterruptedException {
    while (awaitEvent(deadline)) {
      synchronized (this) {
        if (!queue.isEmpty()) {
          Event event = eventOf(queue.peek());
          queue.remove();
          return Optional.of(event);
        }
      }
    }
    return Optional.empty();
  }

  /** Sets the watch again if necessary. Returns false at the deadline. */
  private boolean await(BooleanSupplier condition, long deadline) throws InterruptedException {
    while (true) {
      CompletableFuture<Void> next;
      long until = deadline;
      synchronized (this) {
        if (condition.getAsBoolean()) {
          return true;
        }
        if (isClosed() || link == null && engine.closed) {
          throw new LockdException(LockdException.CLOSED, "the client or the watch is closed");
        }
        if (failure != null) {
          throw new LockdException(failure.code(), failure.getMessage());
        }
        if (link == null && !resuming) {
          engine.background(this::resume);
          resuming = true;
        }
        until = resuming ? Math.min(until, Clock.now() + RESUMING_MS) : until;
        next = changed.next();
      }
      if (Clock.now() >= deadline) {
        return false;
      }
      Signal.await(next, until);
    }
  }

  private static Event eventOf(JsonObject event) {
    return new Event(Kind.valueOf(Json.text(event, "kind").toUpperCase(Locale.ROOT)),
        Json.text(event, "name"), Json.number(event, "revision"), Json.text(event, "cursor"),
        Optional.ofNullable(Json.content(event)));
  }

  /** Runs in the background, so that a short poll doesn't abandon it. */
  private void resume() throws InterruptedException {
    LockdException error = null;
    try {
      add(Clock.NEVER);
    } catch (LockdException e) {
      error = e;
    }
    synchronized (this) {
      failure = error;
      resuming = false;
      changed.fire();
    }
  }

  /** Sets the watch from its cursor. */
  private void add(long deadline) throws InterruptedException {
    Call call = new Call(engine, "watch.add", name, null, new JsonObject());
    call.before = to -> call.params.add("watches", Json.array(attach(to)));
    call.isNeedless = this::isClosed;
    JsonObject result = null;
    try {
      result = call.complete(deadline);
    } finally {
      synchronized (this) {
        isSet = result != null && !isClosed();
        if (!isSet) {
          detach();
        } else if (Json.text(params, "cursor").isEmpty()) {
          advance(result);
        }
      }
    }
  }

  private synchronized JsonObject attach(Link to) {
    detach();
    long own = to.lastId.incrementAndGet();
    link = to;
    number = own;
    isSet = false;
    params.addProperty("watch", own);
    to.watchers.put(own, notice -> receive(to, own, notice));
    return params.deepCopy();
  }

  private void detach() {
    if (link != null) {
      link.watchers.remove(number);
      link.send("watch.remove", Json.of("watches", Json.array(new JsonPrimitive(number))));
      link = null;
    }
    changed.fire();
  }

  private synchronized void receive(Link from, long watch, JsonObject notice) {
    if (from != link || watch != number) {
      return;
    }
    JsonObject event = notice == null ? null : Json.object(notice, "event");
    if (notice == null || Json.text(event, "kind").equals("moved") || queue.size() >= QUEUE_MAX) {
      detach();
    } else if (notice.has("event")) {
      String kind = Json.text(event, "kind");
      if (Arrays.stream(Kind.values()).anyMatch(known -> known.name().equalsIgnoreCase(kind))) {
        queue.add(event);
      }
      advance(event); // Last, so that the event is repeated if there was no memory for it.
      changed.fire();
    } else if (isSet) {
      advance(notice);
    }
  }

  private void advance(JsonObject withCursor) {
    if (withCursor.has("cursor")) {
      params.add("cursor", withCursor.get("cursor"));
    }
  }
}

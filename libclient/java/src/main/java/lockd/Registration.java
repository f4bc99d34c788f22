// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/**
 * An ephemeral file, which the cell deletes when the client's session ends. If the client outlives
 * the session, it creates the file again.
 */
public final class Registration implements AutoCloseable {
  private static final long REPEAT_MS = 100;

  private final Engine engine;
  private final String name;
  private final JsonObject params;
  private final Watch watch; // Is closed when the registration has ended.
  private final CompletableFuture<Void> closing = new CompletableFuture<>();
  private final CompletableFuture<Void> created = new CompletableFuture<>();
  private final CompletableFuture<String> lost = new CompletableFuture<>();
  private final CompletableFuture<Void> closed = new CompletableFuture<>(); // The handle is.

  // Only one background task at a time uses the rest.
  private Node file;
  private Session session;
  private long endedSessions; // The engine's count before the file was created.
  private boolean inDoubt; // A session that has expired may have created the file.

  Registration(LockdClient client, String name, byte[] content) throws InterruptedException {
    engine = client.engine;
    this.name = Names.full(name);
    params = Json.of("name", this.name, "content_base64", content, "create", "file",
        "ephemeral", true, "parents", true);
    synchronized (engine) {
      params.addProperty("handle", ++engine.lastHandle);
    }
    long deadline = client.deadline();
    watch = client.watch(name).kinds("content", "delete").start();
    Registration earlier = enter();
    // The last requests of an earlier registration must not follow those of this one.
    (earlier != null ? earlier.closed : CompletableFuture.completedFuture(null))
        .thenRun(() -> engine.background(this::keep));
    if (engine.closed) { // Its threads may have ended.
      created.completeExceptionally(
          new LockdException(LockdException.CLOSED, "the client is closed"));
    }
    try {
      Link.await(created, deadline);
    } catch (TimeoutException e) {
      end();
      throw new LockdException(LockdException.UNKNOWN_OUTCOME, this.name + " wasn't registered in "
          + "time, and won't stay registered, but an earlier file may be gone");
    } catch (InterruptedException | RuntimeException e) {
      end();
      throw e;
    }
  }

  /** Returns the client's earlier registration of the name, which must have ended, or null. */
  private Registration enter() {
    Registration earlier = engine.registrations.putIfAbsent(name, this);
    while (earlier != null && earlier.watch.isClosed()) {
      earlier.end();
      if (engine.registrations.replace(name, earlier, this)) {
        return earlier;
      }
      earlier = engine.registrations.putIfAbsent(name, this);
    }
    if (earlier != null) {
      watch.close();
      throw new LockdException("exists",
          "this client has registered " + name + "; close that first");
    }
    return null;
  }

  private void end() {
    watch.close();
    closing.complete(null);
  }

  /**
   * Completes with the reason if another client has replaced, written or deleted the file, or if
   * the cell refuses to create it again. It never completes after close().
   */
  public CompletableFuture<String> lost() {
    return lost.copy();
  }

  /**
   * Deletes the file, unless another registration has taken it over. If the cell doesn't confirm
   * that within the timeout, the client continues in the background.
   */
  @Override
  public void close() {
    end();
    if (!engine.closed) {
      Threads.awaitUninterruptibly(closed, Clock.after(engine.settings.timeout));
    }
  }

  private void keep() throws InterruptedException {
    try {
      if (file == null) {
        open("replace", true);
        created.complete(null);
      }
      for (; ; watch.take()) {
        watch.discardEvents(); // The read shows their effects.
        repair();
      }
    } catch (LockdException e) {
      if (!created.completeExceptionally(e) && !watch.isClosed() && !engine.closed) {
        watch.close(); // First, so that a callback can register the name again.
        String message = "the registration of " + name + " is lost: " + e.getMessage();
        Engine.log(message);
        engine.reporter.callbacks.submit(() -> lost.complete(message));
      }
    }
    closing.thenRun(() -> engine.background(this::finish));
  }

  private void finish() {
    if (file != null) {
      closeHandle();
    }
    engine.registrations.remove(name, this);
    closed.complete(null);
  }

  /** Follows each attempt to its end, so that a file never stays without its registration. */
  private void open(String option, Object value) throws InterruptedException {
    while (true) {
      Call call = new Call(engine, "node.open", name, Session.Purpose.LOCKS, params.deepCopy());
      Json.set(call.params, option, value);
      call.isNeedless = () -> watch.isClosed() && !call.hasLostAttempt;
      endedSessions = engine.endedSessions;
      try {
        file = Node.of(call.finish());
        session = call.session;
        inDoubt = false;
        return;
      } catch (LockdException e) {
        if (!e.is(LockdException.UNKNOWN_OUTCOME)) {
          throw e;
        }
      }
      inDoubt = true;
      Clock.pause(REPEAT_MS, Clock.NEVER);
    }
  }

  /** Finds out what has become of the file, and creates it again if its session has expired. */
  private void repair() throws InterruptedException {
    Call stat = new Call(engine, "node.stat", name, null, Json.of("name", name));
    stat.isNeedless = watch::isClosed;
    Node found = LockdClient.find(stat, Clock.NEVER).map(Node::of).orElse(null);
    if (found == null && closeHandle()) {
      throw new LockdException("no_node", "the file was deleted");
    }
    try {
      if (found == null) {
        open("if_instance", 0);
        return;
      }
      if (found.instance() == file.instance() && found.generation() == file.generation()) {
        return;
      }
    } catch (LockdException e) {
      if (!e.is("exists")) {
        throw e;
      }
    }
    if (!inDoubt) { // If the file is this registration's, its deletion will cause another repair.
      throw new LockdException("exists", "another client has replaced or written the file");
    }
  }

  /**
   * Returns whether the file's session has answered, and so still lives. After a move, that is a
   * different session from the one that opened the file.
   */
  private boolean closeHandle() {
    Call call = new Call(engine, "node.close", name, Session.Purpose.LOCKS,
        Json.of("name", name, "handle", params.get("handle"), "if_instance", file.instance()));
    try {
      call.finish();
    } catch (LockdException expected) {
      // The node or the session is gone.
    }
    synchronized (engine) {
      return !engine.closed && (engine.endedSessions == endedSessions
          || call.session == session && session.endReason == null);
    }
  }
}

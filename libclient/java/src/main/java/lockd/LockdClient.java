// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;

/**
 * A client of lockd, a service for distributed locks, elections and small files.
 *
 * <pre>{@code
 * try (LockdClient client = LockdClient.connect();
 *      HeldLock lock = client.lock("backup").interruptOnLoss().acquire()) {
 *   backUp(lock.token());
 * }
 * }</pre>
 *
 * <p>A name is full, as in "/ls/prod/conf/port", or short, as in "conf/port". The client opens its
 * sessions when it needs them, renews them, and replaces them after they have expired. It retries
 * calls across failovers, and a write takes effect at most once. An interrupted write may still
 * take effect. Any number of threads may share a client.
 */
public final class LockdClient implements AutoCloseable {
  final Engine engine;

  private LockdClient(Engine engine) {
    this.engine = engine;
  }

  /** Connects as the LOCKD_* variables describe. */
  public static LockdClient connect() throws InterruptedException {
    return connect(new Settings());
  }

  /** Connects to a cell, or to any cell of a group. Fails after the timeout. */
  public static LockdClient connect(Settings settings) throws InterruptedException {
    LockdClient client = new LockdClient(new Engine(settings.complete()));
    long deadline = client.deadline();
    var trouble = new LockdException(LockdException.UNAVAILABLE, "no replica has answered in time");
    try {
      while (trouble.is(LockdException.UNAVAILABLE)) {
        CompletableFuture<Link> round;
        synchronized (client.engine) {
          round = client.engine.route("").connect();
        }
        try {
          Link.await(round, deadline);
          return client;
        } catch (LockdException e) {
          trouble = e;
        }
      }
    } catch (TimeoutException expected) {
      // The last round's error explains it.
    } catch (InterruptedException e) {
      client.close();
      throw e;
    }
    client.close();
    throw trouble;
  }

  /**
   * Releases all locks, so stop using them first, and ends the client's threads. Work that other
   * threads run under {@code withLock()} or {@code interruptOnLoss()} gets 3 s to stop, and the
   * lock-delay besides.
   */
  @Override
  public void close() {
    engine.close();
  }

  /**
   * Whether the client has a connection to a master, for a readiness probe. The client notices a
   * broken connection at once, and a silent master within 9 s.
   */
  public boolean isConnected() {
    return engine.isConnected();
  }

  /** Describes a lock, or an election to campaign in. <b>This call alone locks nothing.</b> */
  @CheckReturnValue
  public LockRequest lock(String name) {
    return new LockRequest(this, name);
  }

  /**
   * Short for {@code lock(name).withLock(work)}; see {@link LockRequest#withLock}.
   */
  public <T, E extends Exception> T withLock(String name, LockRequest.Work<T, E> work)
      throws E, InterruptedException {
    return lock(name).withLock(work);
  }

  /**
   * Creates an ephemeral file and its directories, or takes over an ephemeral file that exists. A
   * client can register a name only once at a time.
   */
  public Registration register(String name, byte[] content) throws InterruptedException {
    return new Registration(this, name, content);
  }

  /** Registers the text as UTF-8. */
  public Registration register(String name, String text) throws InterruptedException {
    return register(name, text.getBytes(StandardCharsets.UTF_8));
  }

  /**
   * Returns once the copy of the directory is complete. A missing directory counts as empty, and
   * files that the client may not read are left out.
   */
  public Mirror mirror(String name) throws InterruptedException {
    return new Mirror(this, name);
  }

  /** Whether any client still holds a lock under this sequencer. */
  public boolean isHeld(String sequencer) throws InterruptedException {
    JsonObject params = Json.of("sequencer", sequencer);
    Call call = new Call(engine, "lock.check", Names.lockOf(sequencer), null, params);
    return Json.flag(call.complete(deadline()), "valid");
  }

  public Optional<Observer.Leader> leader(String name) throws InterruptedException {
    return leader(name, deadline(), () -> false);
  }

  Optional<Observer.Leader> leader(String name, long deadline, BooleanSupplier isNeedless)
      throws InterruptedException {
    Call call = read("node.get", name, Json.of("leader", true));
    call.isNeedless = isNeedless;
    return find(call, deadline)
        .filter(result -> result.has("leader"))
        .map(result -> new Observer.Leader(Json.number(result, "leader"), Node.of(result)));
  }

  public Observer observe(String name) throws InterruptedException {
    return new Observer(this, name);
  }

  @CheckReturnValue
  public Watch.Request watch(String name) {
    return new Watch.Request(this, name);
  }

  /** Reads a file, unless it is missing. */
  public Optional<Node> get(String name) throws InterruptedException {
    return find(read("node.get", name, Json.of()), deadline()).map(Node::of);
  }

  /** Like get(), but without the content, and also for a directory. */
  public Optional<Node> stat(String name) throws InterruptedException {
    return find(read("node.stat", name, Json.of()), deadline()).map(Node::of);
  }

  /** The names of a directory's children, in byte order. */
  public List<String> list(String name) throws InterruptedException {
    List<String> names = new ArrayList<>();
    for (JsonObject params = Json.of(); ; params = Json.of("after", names.get(names.size() - 1))) {
      JsonObject page = read("node.list", name, params).complete(deadline());
      if (page.has("group_epoch") && Names.top(Names.full(name)).isEmpty()) {
        throw new LockdException(
            "not_possible", "a group's root spans its cells; use `lockctl ls`");
      }
      Json.objects(page, "entries").forEach(entry -> names.add(Json.text(entry, "name")));
      if (!Json.flag(page, "more")) {
        return names;
      }
    }
  }

  /** Writes a file, and creates it and its directories if necessary. */
  public Node put(String name, byte[] content, WriteOption... options) throws InterruptedException {
    return execute(Op.put(name, content, options)).orElseThrow();
  }

  /** Writes the text as UTF-8. */
  public Node put(String name, String text, WriteOption... options) throws InterruptedException {
    return put(name, text.getBytes(StandardCharsets.UTF_8), options);
  }

  /** Deletes a file or an empty directory. Fails with "locked" while its lock is in use. */
  public void delete(String name, WriteOption... options) throws InterruptedException {
    execute(Op.delete(name, options));
  }

  @CheckReturnValue
  public Transaction transaction() {
    return new Transaction(this);
  }

  long deadline() {
    return Clock.after(engine.settings.timeout);
  }

  JsonObject write(String method, String name, JsonObject params) throws InterruptedException {
    return new Call(engine, method, name, Session.Purpose.WRITES, params).complete(deadline());
  }

  private Optional<Node> execute(Op operation) throws InterruptedException {
    JsonObject params = operation.params;
    String name = Json.text(params, "name");
    if (params.has("if_held")
        && !Names.top(Names.lockOf(Json.text(params, "if_held"))).equals(Names.top(name))) {
      return transaction().then(operation).commit().results().get(0); // It may span two cells.
    }
    return Optional.of(Node.of(write("node." + params.remove("op").getAsString(), name, params)));
  }

  private Call read(String method, String name, JsonObject params) {
    Json.set(params, "name", Names.full(name));
    return new Call(engine, method, Names.full(name), null, params);
  }

  static Optional<JsonObject> find(Call call, long deadline) throws InterruptedException {
    try {
      return Optional.of(call.complete(deadline));
    } catch (LockdException e) {
      if (e.is("no_node")) {
        return Optional.empty();
      }
      throw e;
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;

/**
 * The way to the master of one cell, and the client's sessions there. The engine's monitor guards
 * its fields, except that the thread of a round may read them.
 */
final class Cell {
  private static final int GREET_MS = 2500; // A replica may await an election for 2 s.
  private static final int DIRECT_MS = 300; // For the master's own address, if forwarding works.
  private static final int ROUND_PAUSE_MS = 50;
  private static final int ROUND_PAUSE_MS_MAX = 500;
  private static final int STALE_MS = 10_000; // How long a master of an older epoch is refused.

  /** A link that leads to the right master, or else an error. The status may be null. */
  private record Greeting(Link link, JsonObject status, LockdException error) {}

  final Engine engine;
  /** Limits the reads in flight, whose replies can delay the reply to a KeepAlive. */
  final Semaphore reads = new Semaphore(Session.WINDOW);
  List<String> given;
  String id; // Is empty until a group or the cell itself has named it.
  Link link;
  private final Map<Session.Purpose, CompletableFuture<Session>> sessions =
      new EnumMap<>(Session.Purpose.class);
  private String name;
  private long epoch;
  private CompletableFuture<Link> round;
  private int failedRounds;
  private long staleUntil; // Is 0 unless the search has met an older master.
  private final Hosts hosts;

  Cell(Engine engine, List<String> given, String id) {
    this.engine = engine;
    this.given = given;
    this.id = id;
    hosts = new Hosts(engine);
  }

  boolean isConnected() {
    return link != null && link.isOpen();
  }

  /** Tries each address once. If each has refused the settings, the error is "denied". */
  CompletableFuture<Link> connect() {
    if (isConnected()) {
      return CompletableFuture.completedFuture(link);
    }
    if (engine.stopped) {
      return CompletableFuture.failedFuture(LockdException.retryable("closed", false));
    }
    if (round == null) {
      Set<String> addresses = new LinkedHashSet<>(given);
      if (link != null && !engine.onlyGiven) {
        addresses.addAll(link.members);
      }
      if (link != null && addresses.remove(link.target.address())) {
        addresses.add(link.target.address()); // The replica that has just failed may be silent.
      }
      CompletableFuture<Link> next = new CompletableFuture<>();
      engine.background(() -> tryAll(addresses, next));
      round = next;
    }
    return round;
  }

  /** Call when the client's threads stop. */
  void abortRound() {
    if (round != null) {
      round.completeExceptionally(LockdException.retryable("closed", false));
    }
  }

  /** The session for this purpose, or null. */
  Session live(Session.Purpose purpose) {
    CompletableFuture<Session> opened = sessions.get(purpose);
    Session session = opened != null && opened.isDone() && !opened.isCompletedExceptionally()
        ? opened.join() : null;
    return session != null && session.endReason == null ? session : null;
  }

  /** Returns the session, or else one attempt to open it, which concurrent calls share. */
  CompletableFuture<Session> open(Session.Purpose purpose) {
    if (!sessions.containsKey(purpose) || sessions.get(purpose).isDone() && live(purpose) == null) {
      Settings settings = engine.settings;
      JsonObject params = Json.of("lease_ms", settings.lease.toMillis(), "label", settings.label);
      sessions.put(purpose, connect().thenCompose(to -> {
        long sentAt = Clock.now();
        return to.send("session.open", params)
            .thenApply(opened -> engine.add(new Session(this, opened, sentAt)));
      }));
    }
    return sessions.get(purpose);
  }

  /** Begins again after an error, which may have come after the link was adopted. */
  private void tryAll(Set<String> addresses, CompletableFuture<Link> own)
      throws InterruptedException {
    synchronized (engine) {
      if (round != own) {
        own.completeExceptionally(LockdException.retryable("the search has failed", false));
        return;
      }
    }
    if (failedRounds > 0) {
      Clock.pause(Clock.backoff(ROUND_PAUSE_MS, ROUND_PAUSE_MS_MAX, failedRounds), Clock.NEVER);
    }
    List<LockdException> errors = new ArrayList<>();
    for (String address : addresses) {
      for (Hosts.Target target : resolve(address, Hosts.LOOKUP_MS, errors)) {
        Greeting greeting = tryTarget(target);
        if (greeting.link() != null) {
          endRound(greeting);
          own.complete(greeting.link());
          return;
        }
        errors.add(greeting.error());
      }
    }
    List<String> troubles = errors.stream().map(Throwable::getMessage).distinct().toList();
    final String code = errors.stream().anyMatch(error -> error.is(LockdException.UNAVAILABLE))
        ? LockdException.UNAVAILABLE : LockdException.DENIED;
    String message = "no master is reachable: " + String.join("; ", troubles);
    if (failedRounds == 0 && !engine.closed) {
      engine.background(() -> Engine.log(message)); // A slow logger must not delay the search.
    }
    endRound(null);
    own.completeExceptionally(new LockdException(code, message, Json.of("retry", "same")));
  }

  private List<Hosts.Target> resolve(String address, int limitMs, List<LockdException> errors)
      throws InterruptedException {
    try {
      return hosts.resolve(address, limitMs, link, failedRounds == 0);
    } catch (LockdException e) {
      errors.add(e);
      return List.of();
    }
  }

  private void endRound(Greeting success) {
    synchronized (engine) {
      round = null;
      failedRounds = success == null ? failedRounds + 1 : 0;
      if (success != null) {
        link = success.link();
        link.established = true;
        staleUntil = 0;
        name = Json.text(success.status(), "cell");
        id = Json.text(success.status(), "cell_id");
        epoch = Json.number(success.status(), "epoch");
        link.learn(success.status());
        engine.connected(this);
      }
    }
  }

  /** Greets the master that the replica leads to, preferably at its own address. */
  private Greeting tryTarget(Hosts.Target target) throws InterruptedException {
    Greeting first = greet(target, GREET_MS);
    JsonObject status = first.status();
    if (status == null || engine.onlyGiven || !status.has("master")
        || Json.text(status, "master").equals(target.address())
        || !status.has("via") && Json.flag(status, "serving")) {
      return first;
    }
    int limitMs = first.link() != null ? DIRECT_MS : GREET_MS;
    for (Hosts.Target master : resolve(Json.text(status, "master"),
        Math.min(limitMs, Hosts.LOOKUP_MS), new ArrayList<>())) {
      Greeting direct = greet(master, limitMs);
      if (direct.link() != null) {
        if (first.link() != null) {
          first.link().drop("replaced");
        }
        return direct;
      }
    }
    return first;
  }

  private Greeting greet(Hosts.Target target, int limitMs) throws InterruptedException {
    Link to = new Link(target);
    String credential;
    try {
      credential = Identity.credential(engine.settings);
      engine.track(to);
      to.connect(engine.settings, limitMs, engine.threads);
    } catch (LockdException e) {
      return new Greeting(null, null, e);
    }
    long deadline = Clock.now() + limitMs;
    // Without forwarding, the status still names the master.
    var isOld = to.send("client.forward", new JsonObject()).handle(
        (result, error) -> error instanceof LockdException e && e.is("method_not_found"));
    var identified = credential == null ? CompletableFuture.completedFuture(new JsonObject())
        : to.send("client.identify", Json.of("credential", credential));
    var answered = to.send("cell.status", new JsonObject());
    try {
      if (Link.await(isOld, deadline)) {
        throw new LockdException(LockdException.DENIED, "this client needs lockd 0.4.0 or later");
      }
      Link.await(identified, deadline);
      JsonObject status = Link.await(answered, deadline);
      String flaw = flawOf(status);
      return flaw == null ? new Greeting(to, status, null)
          : new Greeting(null, status, to.drop(flaw));
    } catch (LockdException e) {
      String code = e.is(LockdException.DENIED) ? e.code() : LockdException.UNAVAILABLE;
      return new Greeting(null, null, to.close(code, e.getMessage()));
    } catch (TimeoutException e) {
      return new Greeting(null, null, to.drop("no answer"));
    } catch (RuntimeException e) {
      return new Greeting(null, null, to.drop("its status is malformed"));
    } catch (InterruptedException | Error e) {
      to.drop("interrupted");
      throw e;
    }
  }

  private String flawOf(JsonObject status) {
    // A cell keeps its name, but gets a new id when it is recovered.
    if (name != null ? !Json.text(status, "cell").equals(name)
        : !id.isEmpty() && !Json.text(status, "cell_id").equals(id)) {
      return "it belongs to a different cell, " + status.get("cell");
    }
    if (!Json.flag(status, "serving")) {
      return "it isn't the master, and can't forward to one";
    }
    if (Json.number(status, "epoch") >= epoch || !Json.text(status, "cell_id").equals(id)) {
      return null;
    }
    // If no other master appears, the cell has gone back to an old copy of its store.
    staleUntil = staleUntil != 0 ? staleUntil : Clock.now() + STALE_MS;
    return Clock.now() < staleUntil ? "its master is older than one already seen" : null;
  }
}

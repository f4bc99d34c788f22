// SPDX-License-Identifier: Apache-2.0

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import lockd.HeldLock;
import lockd.LockRequest;
import lockd.LockdClient;
import lockd.LockdException;
import lockd.Mirror;
import lockd.Node;
import lockd.Observer;
import lockd.Op;
import lockd.Registration;
import lockd.Settings;
import lockd.Transaction;
import lockd.Watch;
import lockd.WriteOption;

/** The driver's mode "serve". */
final class Server {
  private final PrintStream output =
      new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
  private final Gson gson = new Gson();
  private final Map<Integer, Future<?>> tasks = new ConcurrentHashMap<>();
  private final Map<Integer, HeldLock> locks = new ConcurrentHashMap<>();
  private final Map<Integer, Callable<Object>> streams = new ConcurrentHashMap<>();
  private final Map<Integer, Registration> registrations = new ConcurrentHashMap<>();
  private volatile LockdClient client;

  void serve() {
    ExecutorService threads = Executors.newCachedThreadPool();
    new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines()
        .map(line -> JsonParser.parseString(line).getAsJsonObject())
        .forEach(r -> tasks.put(r.get("id").getAsInt(), threads.submit(() -> answer(r))));
    if (client != null) {
      client.close();
    }
  }

  private void answer(JsonObject r) {
    int id = r.get("id").getAsInt();
    Object reply;
    try {
      reply = Map.of("id", id, "result", execute(id, r));
    } catch (LockdException e) {
      reply = Map.of("id", id, "error", e.code(), "message", e.getMessage());
    } catch (InterruptedException e) {
      reply = Map.of("id", id, "error", "cancelled");
    } catch (NoSuchElementException e) {
      reply = Map.of("id", id, "error", r.has("wait_ms") ? "locked" : "no_node");
    } catch (Exception e) {
      reply = Map.of("id", id, "error", "?", "message", e.toString());
    }
    output.println(gson.toJson(reply));
  }

  private Object execute(int id, JsonObject r) throws Exception {
    String name = text(r, "name");
    int of = r.has("of") ? r.get("of").getAsInt() : 0;
    switch (text(r, "op")) {
      case "connect" -> client = LockdClient.connect(new Settings().lease(time(r, "lease_ms"))
          .timeout(time(r, "timeout_ms")).label(text(r, "label")));
      case "close" -> client.close();
      case "cancel" -> tasks.get(of).cancel(true);
      // All earlier requests, so that a long run needs no more memory.
      case "forget" -> List.of(tasks, locks, streams).forEach(Map::clear);
      case "release" -> locks.get(of).close();
      case "delete" -> client.delete(name, options(r));
      case "observe" -> {
        Observer observer = client.observe(name);
        streams.put(id, () -> term(observer.take()));
      }
      case "watch" -> {
        Watch watch = client.watch(name).scope(Watch.Scope.SUBTREE).content()
            .after(r.has("cursor") ? text(r, "cursor") : "").start();
        streams.put(id, () -> event(watch.take()));
      }
      case "register" -> {
        registrations.put(id, client.register(name, bytes(r.get("content"))));
        registrations.get(id).lost().thenRun(() -> output.println("{\"lost\":" + id + "}"));
      }
      case "unregister" -> registrations.get(of).close();
      case "mirror" -> {
        Mirror mirror = client.mirror(name);
        streams.put(id, () -> Map.of("files", mirror.take().entrySet().stream().collect(
            Collectors.toMap(Map.Entry::getKey, file -> encode(file.getValue().content())))));
      }
      default -> {
        return query(id, of, name, r);
      }
    }
    return Map.of();
  }

  private Object query(int id, int of, String name, JsonObject r) throws Exception {
    return switch (text(r, "op")) {
      case "lock" -> lock(id, client.lock(name), r);
      case "valid" -> Map.of("valid", !locks.get(of).lost().isDone() && locks.get(of).isValid());
      case "is_held" -> Map.of("valid", client.isHeld(text(r, "guard")));
      case "put" ->
          Map.of("generation", client.put(name, bytes(r.get("content")), options(r)).generation());
      case "get" -> client.get(name).map(file ->
          Map.of("content", encode(file.content()), "generation", file.generation())).orElseThrow();
      case "stat" -> Map.of("directory", client.stat(name).orElseThrow().isDirectory());
      case "list" -> Map.of("names", client.list(name));
      case "txn" -> commit(client.transaction(), r);
      case "leader" -> term(client.leader(name));
      case "connected" -> Map.of("connected", client.isConnected());
      case "habit" -> Map.of("faults", new Habits(client, name).run(text(r, "kind")));
      default -> streams.get(of).call();
    };
  }

  private Object lock(int id, LockRequest request, JsonObject r) throws InterruptedException {
    request.lockDelay(time(r, "delay_ms"));
    if (r.has("shared")) {
      request = request.shared();
    }
    if (r.has("places")) {
      request = request.places(r.get("places").getAsInt());
    }
    if (r.has("ephemeral")) {
      request.ephemeral();
    }
    HeldLock lock = r.has("content") ? request.campaign(bytes(r.get("content")))
        : r.has("wait_ms") ? request.tryAcquire(time(r, "wait_ms")).orElseThrow()
        : request.acquire();
    locks.put(id, lock);
    lock.lost().thenRun(() -> output.println("{\"lost\":" + id + "}"));
    return Map.of("token", lock.token(), "sequencer", lock.sequencer());
  }

  private static Object commit(Transaction txn, JsonObject r) throws InterruptedException {
    entries(r, "generations").forEach((name, x) -> txn.ifGeneration(name, x.getAsLong()));
    entries(r, "contents").forEach((name, x) -> txn.ifContent(name, bytes(x)));
    entries(r, "exist").forEach((name, x) -> txn.ifExists(name, x.getAsBoolean()));
    entries(r, "locked").forEach((name, x) -> txn.ifLocked(name, x.getAsBoolean()));
    entries(r, "writes").forEach(
        (name, x) -> txn.then(x.isJsonNull() ? Op.delete(name) : Op.put(name, bytes(x))));
    if (r.has("guard")) {
      txn.ifHeld(text(r, "guard"));
    }
    if (r.has("reads")) {
      r.getAsJsonArray("reads").forEach(name -> txn.otherwise(Op.get(name.getAsString())));
    }
    Transaction.Result outcome = txn.commit();
    return Map.of("succeeded", outcome.succeeded(), "contents", outcome.results().stream()
        .map(file -> file.map(Node::content).map(Server::encode).orElse("")).toList());
  }

  private static WriteOption[] options(JsonObject r) {
    List<WriteOption> options = new ArrayList<>();
    if (r.has("generation")) {
      options.add(WriteOption.ifGeneration(r.get("generation").getAsLong()));
    }
    if (r.has("guard")) {
      options.add(WriteOption.ifHeld(text(r, "guard")));
    }
    if (r.has("ttl_ms")) {
      options.add(WriteOption.ttl(time(r, "ttl_ms")));
    }
    return options.toArray(WriteOption[]::new);
  }

  private static Object term(Optional<Observer.Leader> leader) {
    return leader.isEmpty() ? Map.of("token", 0)
        : Map.of("token", leader.get().token(), "content", encode(leader.get().file().content()));
  }

  private static Object event(Watch.Event e) {
    return Map.of("kind", e.kind().name().toLowerCase(Locale.ROOT), "name", e.name(),
        "cursor", e.cursor(), "content", e.content().map(Server::encode).orElse(""));
  }

  private static Map<String, JsonElement> entries(JsonObject r, String member) {
    return r.has(member) ? r.getAsJsonObject(member).asMap() : Map.of();
  }

  private static String text(JsonObject r, String member) {
    return r.has(member) ? r.get(member).getAsString() : null;
  }

  private static Duration time(JsonObject r, String member) {
    return Duration.ofMillis(r.has(member) ? r.get(member).getAsLong() : 0);
  }

  private static byte[] bytes(JsonElement encoded) {
    return Base64.getDecoder().decode(encoded.getAsString());
  }

  private static String encode(byte[] content) {
    return Base64.getEncoder().encodeToString(content);
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;

/** One connection to a replica. It closes itself when the replica falls silent. */
final class Link {
  private static final Gson GSON = new GsonBuilder().disableHtmlEscaping().create();
  private static final String HEAD = "{\"jsonrpc\":\"2.0\",\"id\":";
  static final int LINE_MAX = 768 * 1024;
  private static final int PING_TICKS = 10; // Of silence while a reply is due.
  private static final int IDLE_PING_TICKS = 140; // Otherwise. Watches have progress every 5 s.
  private static final int DEAD_TICKS = 30; // After a ping.
  // The number of ticks between requests for the members, which can change during a connection.
  private static final int MEMBERS_TICKS = 600;
  // After this many replies at once, a write waits up to a millisecond for their threads' next
  // requests. The cell then needs half the processor time for them.
  private static final int BURST = 4;
  // If a timeout is this late, the process was paused, and may not have read its input yet.
  private static final long LATE_MS = 20;
  private static final long CATCH_UP_MS = 250;

  /** The reply to a release, whose result isn't worth parsing. */
  private static final class Release extends CompletableFuture<JsonObject> {}

  final Hosts.Target target;
  final Bulk bulk = new Bulk();
  final AtomicLong lastId = new AtomicLong();
  /** Each receives the events and the progress of a watch, and null when the link has closed. */
  final Map<Long, Consumer<JsonObject>> watchers = new ConcurrentHashMap<>();
  /** The link leads to the master, so an error with "reconnect" closes it. */
  volatile boolean established;
  /** The members' addresses, from the latest status. */
  volatile List<String> members = List.of();

  private final Socket plain = new Socket();
  private final Map<Long, CompletableFuture<JsonObject>> pending = new ConcurrentHashMap<>();
  private ByteArrayOutputStream output = new ByteArrayOutputStream();
  private volatile LockdException reason; // Why the link has closed.
  private volatile boolean heard;
  private volatile boolean isOver; // No more replies will be read.
  private int expected; // Requests that the last burst of replies may still cause.
  private long burstAt;
  private int ticks;
  private int silentTicks;
  private int pingedAt;

  Link(Hosts.Target target) {
    this.target = target;
  }

  /** Connects, or throws an error that is "denied" if the settings must change. */
  void connect(Settings settings, int limitMs, Threads threads) {
    boolean isRead = false;
    try {
      SSLContext tls = Identity.tls(settings);
      plain.setTcpNoDelay(true);
      plain.setSoTimeout(limitMs);
      plain.connect(target.socket(), Math.min(limitMs, target.dialMs()));
      String name = settings.get("LOCKD_TLS_NAME");
      Socket socket =
          tls == null ? plain : Identity.secure(tls, plain, name.isEmpty() ? target.host() : name);
      plain.setSoTimeout(0);
      threads.start(() -> write(socket));
      threads.start(() -> read(socket));
      isRead = true;
    } catch (IOException | IllegalArgumentException e) {
      throw fail(e);
    } finally {
      if (!isRead) {
        isOver = true;
      }
    }
  }

  /** Prefers a result that has arrived to a timeout. */
  static <T> T await(Future<T> future, long deadline)
      throws InterruptedException, TimeoutException {
    try {
      try {
        return deadline == Clock.NEVER ? future.get()
            : future.get(deadline - Clock.now(), TimeUnit.MILLISECONDS);
      } catch (TimeoutException e) {
        boolean isLate = Clock.now() - deadline > LATE_MS;
        return future.get(isLate ? CATCH_UP_MS : 0, TimeUnit.MILLISECONDS);
      }
    } catch (ExecutionException e) {
      if (e.getCause() instanceof LockdException cause) {
        throw new LockdException(cause.code(), cause.getMessage(), cause.data); // With our stack.
      }
      throw LockdException.retryable(e.getCause().toString(), true); // Such as a lack of memory.
    }
  }

  boolean isOpen() {
    return reason == null;
  }

  /** Sends one attempt. If the link closes first, the error has "maybe_executed". */
  CompletableFuture<JsonObject> send(String method, JsonObject params) {
    return send(method, params, null);
  }

  /** The stamp has further parameters, as JSON text without braces. */
  CompletableFuture<JsonObject> send(String method, JsonObject params, CharSequence stamp) {
    long id = lastId.incrementAndGet();
    StringBuilder text = new StringBuilder(320).append(HEAD).append(id)
        .append(",\"method\":\"").append(method).append("\",\"params\":");
    GSON.toJson(params, text);
    if (stamp != null) {
      text.setLength(text.length() - 1);
      text.append(params.size() > 0 ? "," : "").append(stamp).append('}');
    }
    byte[] line = text.append("}\n").toString().getBytes(StandardCharsets.UTF_8);
    CompletableFuture<JsonObject> reply =
        method.equals("lock.release") ? new Release() : new CompletableFuture<>();
    synchronized (this) {
      if (line.length > LINE_MAX) {
        reply.completeExceptionally(
            new LockdException("too_large", "a request can have at most 768 KiB"));
      } else if (reason != null) {
        reply.completeExceptionally(LockdException.retryable(reason.getMessage(), false));
      } else {
        pending.put(id, reply);
        if (--expected == 0 || output.size() == 0) {
          notifyAll();
        }
        output.writeBytes(line);
      }
    }
    return reply;
  }

  /** Ends the link unless it has ended before, and returns the first reason. */
  synchronized LockdException close(String code, String why) {
    if (reason == null) {
      reason = new LockdException(code, target.address() + ": " + why);
      notifyAll();
      try {
        plain.close(); // Closing TLS could block.
      } catch (IOException e) {
        reason.addSuppressed(e);
      }
    }
    return reason;
  }

  LockdException drop(String why) {
    return close(LockdException.UNAVAILABLE, why);
  }

  /** Closes the link, and ends its requests and watches. It may be called again. */
  void end() {
    String why = drop("the replica has closed the connection").getMessage();
    LockdException lost = LockdException.retryable(why, true);
    pending.values().forEach(reply -> reply.completeExceptionally(lost));
    watchers.values().forEach(watcher -> watcher.accept(null));
  }

  /** Returns false when the link needs no more ticks. The reader may have failed to end it. */
  boolean tick() {
    if (isOver) {
      end();
      return false;
    }
    if (established && isOpen()) {
      checkSilence();
    }
    return true;
  }

  /** Counts ticks instead of time, so that a pause of this process doesn't end the link. */
  private synchronized void checkSilence() {
    if (heard) {
      heard = false;
      silentTicks = pingedAt = 0;
    }
    silentTicks++;
    if (pingedAt > 0 && silentTicks - pingedAt >= DEAD_TICKS) {
      drop("no answer");
    } else if (pingedAt == 0 && silentTicks > (pending.isEmpty() ? IDLE_PING_TICKS : PING_TICKS)) {
      pingedAt = silentTicks;
      askStatus();
    } else if (++ticks % MEMBERS_TICKS == 0) {
      askStatus();
    }
  }

  private void askStatus() {
    send("cell.status", new JsonObject()).thenAccept(this::learn);
  }

  void learn(JsonObject status) {
    members = Json.objects(status, "members").stream().map(member -> Json.text(member, "client"))
        .filter(address -> !address.isEmpty()).toList();
  }

  private LockdException fail(Exception e) {
    boolean refused = e instanceof SSLException && (e.getCause() instanceof CertificateException
        || String.valueOf(e.getMessage()).matches(".*(fatal alert|unrecognized SSL).*"));
    return close(refused ? LockdException.DENIED : LockdException.UNAVAILABLE, e.toString());
  }

  private void write(Socket socket) {
    try {
      while (isOpen()) {
        ByteArrayOutputStream batch;
        synchronized (this) {
          while (output.size() == 0 && isOpen()) {
            wait();
          }
          if (expected > 0 && System.nanoTime() - burstAt < 1_000_000) {
            wait(1);
          }
          expected = 0;
          batch = output;
          output = new ByteArrayOutputStream();
        }
        batch.writeTo(socket.getOutputStream());
      }
    } catch (IOException expected) {
      // The reader reports the failure, because it may still receive the replica's reason.
    } catch (InterruptedException | RuntimeException | Error e) {
      isOver = true;
    }
  }

  private void read(Socket socket) {
    try {
      Reader input = new InputStreamReader(socket.getInputStream(), StandardCharsets.UTF_8);
      char[] piece = new char[65536];
      String rest = "";
      for (int size = input.read(piece); size > 0 && isOpen(); size = input.read(piece)) {
        heard = true;
        String[] lines = rest.concat(new String(piece, 0, size)).split("\n", -1);
        rest = lines[lines.length - 1];
        expect(lines.length - 1);
        for (int i = 0; i < lines.length - 1 && isOpen(); i++) {
          receive(lines[i]);
        }
        if (rest.length() > LINE_MAX) {
          drop("a reply is too long");
        }
      }
    } catch (IOException e) {
      fail(e);
    } catch (RuntimeException e) {
      drop("this isn't a lockd replica's port for clients");
    } catch (Error e) {
      return; // The timer ends the link as soon as it can.
    } finally {
      isOver = true;
    }
    end();
  }

  private synchronized void expect(int replies) {
    if (replies >= BURST) {
      expected = replies;
      burstAt = System.nanoTime();
    }
  }

  /** Has a shortcut for the result of a release. */
  private void receive(String line) {
    int comma = line.indexOf(',', HEAD.length());
    if (line.startsWith(HEAD) && line.startsWith(",\"result\":", comma)) {
      long id = Long.parseLong(line, HEAD.length(), comma, 10);
      if (pending.get(id) instanceof Release) {
        pending.remove(id).complete(null);
        return;
      }
    }
    dispatch(JsonParser.parseString(line).getAsJsonObject());
  }

  private void dispatch(JsonObject message) {
    boolean hasId = message.has("id") && !message.get("id").isJsonNull();
    long id = hasId ? Json.number(message, "id") : 0;
    CompletableFuture<JsonObject> reply = pending.get(id);
    if (message.has("error")) {
      JsonObject data = Json.object(Json.object(message, "error"), "data");
      LockdException error = new LockdException(
          data.has("code") ? Json.text(data, "code") : LockdException.UNAVAILABLE,
          Json.text(Json.object(message, "error"), "message"), data);
      if (!hasId && error.retry().equals("no")) {
        close(LockdException.DENIED, error.getMessage());
      } else if (!hasId || established && Json.flag(data, "reconnect")) {
        drop(error.getMessage());
      }
      if (reply != null) {
        reply.completeExceptionally(error);
      }
    } else if (reply != null) {
      reply.complete(Json.object(message, "result"));
    } else {
      notice(Json.text(message, "method"), Json.object(message, "params"));
    }
    pending.remove(id); // Last, so that end() finds the request after an error.
  }

  private void notice(String method, JsonObject params) {
    if (method.equals("watch.event")) {
      watchers.getOrDefault(Json.number(params, "watch"), ignored -> { }).accept(params);
    } else if (method.equals("watch.progress")) {
      watchers.values().forEach(watcher -> watcher.accept(params));
    } else if (method.equals("watch.end") || method.equals("client.leave")) {
      drop("the master has changed");
    }
  }
}

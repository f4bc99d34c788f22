// SPDX-License-Identifier: Apache-2.0

package lockd.testing;

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import lockd.LockdClient;
import lockd.Settings;

/** A throw-away cell of one replica, for the tests of your application. */
public final class TemporaryCell implements AutoCloseable {
  // The server runs until the script's input ends, so it can't outlive a test that crashes.
  private static final String SCRIPT = String.join("\n",
      "trap '' INT; dir=$(mktemp -d) || exit",
      "\"${LOCKD_PROGRAM:-lockd}\" --dev --data-dir \"$dir/store\" --listen 127.0.0.1:0 \\",
      "  --log-level error 2>&1 &",
      "exec >/dev/null 2>&1; read -r _; kill -KILL $!; wait; rm -rf \"$dir\"");

  private final Process script;
  private final String endpoints;
  private final List<LockdClient> clients = new CopyOnWriteArrayList<>();

  /** Runs lockd from the PATH, or LOCKD_PROGRAM. */
  public TemporaryCell() throws IOException {
    script = new ProcessBuilder("sh", "-c", SCRIPT).start();
    BufferedReader output = script.inputReader();
    StringBuilder said = new StringBuilder();
    String line = output.readLine();
    for (; line != null && !line.startsWith("ready client="); line = output.readLine()) {
      said.append(' ').append(line);
    }
    if (line == null) {
      close();
      throw new IOException(
          "can't start lockd; install it, or set LOCKD_PROGRAM to its path:" + said);
    }
    endpoints = line.split("[= ]")[2];
  }

  public String endpoints() {
    return endpoints;
  }

  /** Returns a client that ignores the LOCKD_* variables, and is closed with this cell. */
  public LockdClient connect(Settings settings) throws InterruptedException {
    LockdClient client = LockdClient.connect(settings.endpoints(endpoints).ignoreEnvironment());
    clients.add(client);
    return client;
  }

  /** Ends the sessions that hold this lock. Their clients notice within a third of the lease. */
  public void expire(String name) throws IOException {
    String full = name.startsWith("/") ? name : "/ls/local/" + name;
    for (JsonElement lock : call("lock.list", "name", full).getAsJsonArray("locks")) {
      for (JsonElement each : lock.getAsJsonObject().getAsJsonArray("claims")) {
        JsonObject claim = each.getAsJsonObject();
        if (claim.get("held").getAsBoolean()) {
          call("session.end", "session_id", claim.get("session").getAsString());
        }
      }
    }
  }

  @Override
  public void close() throws IOException {
    clients.forEach(LockdClient::close);
    script.getOutputStream().close();
    script.onExit().join();
  }

  private JsonObject call(String method, String parameter, String value) throws IOException {
    String request = new Gson().toJson(
        Map.of("jsonrpc", "2.0", "id", 1, "method", method, "params", Map.of(parameter, value)));
    try (Socket socket = new Socket("127.0.0.1", Integer.parseInt(endpoints.split(":")[1]))) {
      socket.getOutputStream().write((request + "\n").getBytes(StandardCharsets.UTF_8));
      JsonObject reply = JsonParser.parseString(new BufferedReader(
          new InputStreamReader(socket.getInputStream(), StandardCharsets.UTF_8)).readLine())
          .getAsJsonObject();
      if (reply.has("error")) {
        throw new IOException(method + ": " + reply.getAsJsonObject("error").get("message"));
      }
      return reply.getAsJsonObject("result");
    }
  }
}

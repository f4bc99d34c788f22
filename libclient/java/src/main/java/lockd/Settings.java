// SPDX-License-Identifier: Apache-2.0

package lockd;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The settings of a client. Where one is missing, the variable in parentheses provides it. The
 * client reads the files again for each connection.
 */
public final class Settings {
  private static final Pattern ADDRESS =
      Pattern.compile("(?:\\[([\\w:.%]+)]|([\\w.-]+))(?::(\\d{1,5}))?");

  private final Map<String, String> variables = new HashMap<>();
  private boolean readsEnvironment = true;
  Duration lease = Duration.ofSeconds(12);
  Duration timeout = Duration.ofSeconds(10);
  String label;

  /** Reads the variables, and has the defaults for the rest. */
  public Settings() {}

  /** "HOST:PORT,..." of one or more replicas (LOCKD_ENDPOINTS); by default 127.0.0.1:7400. */
  public Settings endpoints(String endpoints) {
    return set("LOCKD_ENDPOINTS", endpoints);
  }

  /** Never connect to other addresses, such as those that the cell reports (LOCKD_ONLY_GIVEN). */
  public Settings onlyGiven(boolean onlyGiven) {
    return set("LOCKD_ONLY_GIVEN", onlyGiven);
  }

  /** A PEM file with CA certificates, which turns on TLS (LOCKD_CA). */
  public Settings ca(Path file) {
    return set("LOCKD_CA", file);
  }

  /** The client's certificate and its key in PKCS #8, as PEM files (LOCKD_CERT, LOCKD_KEY). */
  public Settings certificate(Path certificate, Path key) {
    return set("LOCKD_CERT", certificate).set("LOCKD_KEY", key);
  }

  /** The name in the replicas' certificates, if it isn't their host (LOCKD_TLS_NAME). */
  public Settings tlsName(String name) {
    return set("LOCKD_TLS_NAME", name);
  }

  /** A file with a credential (LOCKD_CREDENTIAL_FILE). */
  public Settings credentialFile(Path file) {
    return set("LOCKD_CREDENTIAL_FILE", file);
  }

  /** Read no variables. */
  public Settings ignoreEnvironment() {
    readsEnvironment = false;
    return this;
  }

  /** How long the cell waits for a silent client before it frees its locks; by default 12 s. */
  public Settings lease(Duration lease) {
    this.lease = lease;
    return this;
  }

  /** The limit for calls that don't wait for a lock or an event; by default 10 s. */
  public Settings timeout(Duration timeout) {
    this.timeout = timeout;
    return this;
  }

  /** Is shown beside the client's locks; by default PROGRAM@HOST:PID. */
  public Settings label(String label) {
    this.label = label;
    return this;
  }

  private Settings set(String variable, Object value) {
    variables.put(variable, value.toString());
    return this;
  }

  String get(String variable) {
    return variables.getOrDefault(variable, "");
  }

  boolean isOnlyGiven() {
    return !get("LOCKD_ONLY_GIVEN").strip().matches("(?i)0|false|no|off|");
  }

  List<String> addresses() {
    List<String> given = splitList(get("LOCKD_ENDPOINTS"));
    return given.isEmpty() ? List.of("127.0.0.1:7400") : given;
  }

  /** Returns a checked copy with the variables' values. */
  Settings complete() {
    Settings copy = new Settings().lease(lease).timeout(timeout);
    copy.variables.putAll(readsEnvironment ? System.getenv() : Map.of());
    copy.variables.putAll(variables);
    copy.label = clip(label != null ? label : defaultLabel());
    copy.addresses().forEach(Settings::splitAddress);
    if (lease.toSeconds() < 1 || MILLISECONDS.convert(lease) > 60_000
        || MILLISECONDS.convert(timeout) <= 0) {
      throw LockdException.invalid("the lease must be from 1 s to 60 s, and the timeout positive");
    }
    Identity.check(copy);
    return copy;
  }

  static List<String> splitList(String endpoints) {
    return Arrays.stream(endpoints.split("[\\s,]+")).filter(part -> !part.isEmpty()).toList();
  }

  /** Splits HOST, HOST:PORT or [IPV6]:PORT. */
  static InetSocketAddress splitAddress(String address) {
    Matcher found = ADDRESS.matcher(address);
    int port = found.matches() && found.group(3) != null ? Integer.parseInt(found.group(3)) : 7400;
    if (!found.matches() || port < 1 || port > 65535) {
      throw LockdException.invalid("the endpoint \"" + address + "\" isn't HOST or HOST:PORT");
    }
    return InetSocketAddress.createUnresolved(found.group(found.group(1) != null ? 1 : 2), port);
  }

  /** Avoids InetAddress, whose search for the host's address can take seconds. */
  private static String defaultLabel() {
    String program = System.getProperty("sun.java.command", "java").split(" ")[0];
    String host;
    try {
      host = Identity.read("", "/proc/sys/kernel/hostname").strip();
    } catch (LockdException e) {
      host = System.getenv().getOrDefault("HOSTNAME", "localhost");
    }
    return program.replaceAll(".*/", "") + "@" + host + ":" + ProcessHandle.current().pid();
  }

  private static String clip(String label) {
    ByteBuffer room = ByteBuffer.allocate(128);
    StandardCharsets.UTF_8.newEncoder().onMalformedInput(CodingErrorAction.REPLACE)
        .encode(CharBuffer.wrap(label.replaceAll("\\p{Cc}", " ")), room, true);
    return new String(room.array(), 0, room.position(), StandardCharsets.UTF_8);
  }
}

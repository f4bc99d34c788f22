// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/** The addresses of names. A slow lookup outlasts its round, and serves the next one. */
final class Hosts {
  static final int LOOKUP_MS = 1000;
  private static final int REFRESH_MS = 100; // For a lookup if earlier addresses are known.
  private static final int QUICK_DIAL_MS = 300;
  private static final int HOSTS_MAX = 64;

  /** One address of an endpoint. `dialMs` may shorten the limit for its TCP handshake. */
  record Target(String address, String host, InetSocketAddress socket, int dialMs) {}

  private static final class Host {
    private List<InetAddress> addresses = List.of();
    private CompletableFuture<List<InetAddress>> lookup; // Is under way, or its result is unread.
  }

  private final Engine engine;
  private final Map<String, Host> hosts = new HashMap<>();

  Hosts(Engine engine) {
    this.engine = engine;
  }

  /**
   * Returns at least one target. That of the link `failed`, which may be null, comes last. In a
   * first round, the others get little time to accept a connection.
   */
  List<Target> resolve(String address, int limitMs, Link failed, boolean isFirstRound)
      throws InterruptedException {
    InetSocketAddress named = Settings.splitAddress(address);
    List<InetSocketAddress> sockets = new ArrayList<>();
    lookUp(address, named.getHostString(), limitMs)
        .forEach(ip -> sockets.add(new InetSocketAddress(ip, named.getPort())));
    if (failed != null && sockets.remove(failed.target.socket())) {
      sockets.add(failed.target.socket());
    }
    InetSocketAddress last = sockets.get(sockets.size() - 1);
    return sockets.stream().map(socket -> new Target(address, named.getHostString(), socket,
        isFirstRound && socket != last ? QUICK_DIAL_MS : Integer.MAX_VALUE)).toList();
  }

  private List<InetAddress> lookUp(String address, String name, int limitMs)
      throws InterruptedException {
    if (hosts.size() >= HOSTS_MAX && !hosts.containsKey(name)) {
      hosts.clear();
    }
    Host host = hosts.computeIfAbsent(name, key -> new Host());
    if (host.lookup == null) {
      CompletableFuture<List<InetAddress>> lookup = new CompletableFuture<>();
      if (name.matches("[\\d.]+|.*:.*")) {
        ask(name, lookup); // An address needs no name service.
      } else {
        engine.background(() -> ask(name, lookup));
      }
      host.lookup = lookup;
    }
    String trouble = "the name service hasn't answered yet";
    try {
      long deadline = Clock.now() + (host.addresses.isEmpty() ? limitMs : REFRESH_MS);
      host.addresses = Link.await(host.lookup, deadline);
      host.lookup = null;
    } catch (LockdException e) { // Java can't tell a missing name from a failed name service.
      host.lookup = null;
      trouble = e.getMessage();
    } catch (TimeoutException expected) {
      // The lookup continues.
    }
    if (host.addresses.isEmpty()) {
      throw new LockdException(LockdException.UNAVAILABLE, address + ": " + trouble);
    }
    return host.addresses;
  }

  private static void ask(String name, CompletableFuture<List<InetAddress>> lookup) {
    try {
      lookup.complete(List.of(InetAddress.getAllByName(name)));
    } catch (UnknownHostException e) {
      lookup.completeExceptionally(new LockdException(LockdException.UNAVAILABLE, e.toString()));
    }
  }
}

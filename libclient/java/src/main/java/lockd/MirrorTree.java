// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/**
 * A mirror's working copy. It reads on the link of its watch, where an event arrives before any
 * reply that shows its effect, and no reply divides the events of one transaction.
 */
final class MirrorTree {
  private static final int BATCH_READS = 64;
  private static final int BATCH_BYTES = 256 * 1024; // More would delay the replies to KeepAlives.
  private static final long REPEAT_MS = 100;
  private static final long LIST_MS = 30_000; // No event shows a change of the client's rights.

  /** A file that was read already shows all events of its revision. */
  private record Copy(Mirror.File file, long revision, boolean wasRead) {}

  /** When the next settle() is due, even without an event. */
  long listAt;
  private final Watch watch;
  private final String directory;
  private final int depth;
  private final Map<String, Copy> files = new HashMap<>();
  private final Map<String, Long> unread = new LinkedHashMap<>(); // With their sizes.
  private final Map<String, Long> changing = new HashMap<>(); // Unread since the last snapshot.
  private Map<String, Mirror.File> snapshot; // Is null after a change.
  private long revision; // Of the last event.
  private boolean hasGap;
  private boolean isSettled;
  private boolean wasSettled;
  private Link link;
  private long deadline;

  MirrorTree(Watch watch, String directory) {
    this.watch = watch;
    this.directory = directory;
    depth = directory.split("/").length;
  }

  /** Returns a state that the cell has had, which is the same object if nothing has changed. */
  Map<String, Mirror.File> settle(long deadline) throws InterruptedException, TimeoutException {
    this.deadline = deadline;
    while (true) {
      link = watch.awaitLink(deadline);
      hasGap |= !isSettled; // After a failure, the reads may be ahead of the events.
      isSettled = false;
      try {
        catchUp();
        if (snapshot == null) {
          Map<String, Mirror.File> copy = new TreeMap<>();
          files.forEach((name, known) -> copy.put(name, known.file()));
          snapshot = Collections.unmodifiableMap(copy);
        }
        isSettled = wasSettled = true;
        return snapshot;
      } catch (LockdException e) {
        if (e.retry().equals("no")) {
          throw e.about(directory);
        }
      }
      Clock.pause(REPEAT_MS, deadline);
    }
  }

  private void catchUp() throws InterruptedException, TimeoutException {
    changing.clear();
    for (long horizon = Long.MAX_VALUE; ; ) {
      apply(horizon);
      if (hasGap || Clock.now() >= listAt) {
        compare();
        horizon = Long.MAX_VALUE;
      } else if (!unread.isEmpty()) {
        horizon = read();
      } else { // The reply follows all events of the last event's transaction.
        await("", link.send("node.stat", params("")));
        apply(revision);
        if (!hasGap && unread.isEmpty()) {
          return;
        }
      }
    }
  }

  private void apply(long upTo) {
    for (JsonObject event : watch.takeUpTo(upTo, link)) {
      String kind = Json.text(event, "kind");
      revision = Json.number(event, "revision");
      hasGap |= kind.equals("gap");
      // The cell's name may differ from "local".
      String[] parts = Json.text(event, "name").split("/", depth + 1);
      if (kind.equals("acl_changed")) {
        listAt = 0;
      } else if (!hasGap && parts.length > depth
          && !Json.text(event, "node_kind").equals("directory")) {
        change(parts[depth], event);
      }
    }
  }

  private void change(String name, JsonObject event) {
    Copy known = files.get(name);
    if (known == null || !known.wasRead() || revision > known.revision()) {
      byte[] content = Json.content(event);
      if (content == null && !Json.text(event, "kind").equals("deleted")) {
        unread.put(name, Json.number(event, "size"));
        changing.put(name, Json.number(event, "size"));
      }
      store(name, content, revision, /* wasRead= */ false);
    }
  }

  /** A null content removes the file. */
  private void store(String name, byte[] content, long at, boolean wasRead) {
    snapshot = null;
    files.compute(name,
        (key, old) -> content == null ? null : new Copy(new Mirror.File(content), at, wasRead));
  }

  /** Lists the directory, and marks each file as unread that differs from the copy. */
  private void compare() throws InterruptedException, TimeoutException {
    if (hasGap) {
      files.clear();
      unread.clear();
      snapshot = null;
      hasGap = false;
    }
    Map<String, JsonObject> listed = new HashMap<>();
    list("", listed);
    files.keySet().stream().filter(name -> !listed.containsKey(name))
        .forEach(name -> unread.put(name, 0L));
    listed.forEach((name, stat) -> {
      if (!files.containsKey(name) || Json.number(stat, "revision") > files.get(name).revision()) {
        unread.put(name, Json.number(stat, "size"));
      }
    });
    listAt = Clock.now() + LIST_MS;
  }

  private void list(String below, Map<String, JsonObject> into)
      throws InterruptedException, TimeoutException {
    JsonObject params = params(below);
    JsonObject page;
    do {
      page = await(below, link.send("node.list", params));
      for (JsonObject entry : Json.objects(page, "entries")) {
        params.add("after", entry.get("name"));
        String name = (below.isEmpty() ? "" : below + "/") + Json.text(entry, "name");
        JsonObject stat = Json.object(entry, "stat");
        if (Json.text(stat, "kind").equals("directory")) {
          list(name, into);
        } else if (entry.has("stat")) {
          into.put(name, stat);
        }
      }
    } while (Json.flag(page, "more"));
  }

  /**
   * Reads one batch of the unread files, and returns the revision up to which events must be
   * applied. It adds the files that keep changing, and leaves later events for the next snapshot.
   * Otherwise, some file might always be unread.
   */
  private long read() throws InterruptedException, TimeoutException {
    Map<String, CompletableFuture<JsonObject>> replies = new HashMap<>();
    long bytes = 0;
    for (Map<String, Long> sizes : List.of(unread, changing)) {
      var names = sizes.entrySet().iterator();
      while (names.hasNext() && bytes < BATCH_BYTES && replies.size() < BATCH_READS) {
        Map.Entry<String, Long> next = names.next();
        bytes += replies.containsKey(next.getKey()) ? 0 : next.getValue();
        replies.computeIfAbsent(next.getKey(), name -> link.send("node.get", params(name)));
      }
    }
    long horizon = revision;
    for (var reply : replies.entrySet()) {
      JsonObject file = await(reply.getKey(), reply.getValue());
      long at = Json.number(Json.object(file, "stat"), "revision");
      unread.remove(reply.getKey());
      store(reply.getKey(), Json.content(file), at, /* wasRead= */ true);
      horizon = file.has("stat") ? Math.max(horizon, at) : Long.MAX_VALUE;
    }
    return unread.isEmpty() ? horizon : Long.MAX_VALUE;
  }

  private JsonObject params(String name) {
    return Json.of("name", name.isEmpty() ? directory : directory + "/" + name);
  }

  /** Returns an empty result for a node that isn't part of the copy. */
  private JsonObject await(String name, CompletableFuture<JsonObject> reply)
      throws InterruptedException, TimeoutException {
    try {
      return Link.await(reply, deadline);
    } catch (LockdException e) {
      if (e.is("no_node") || !name.isEmpty() && e.is(LockdException.DENIED)
          || (!name.isEmpty() || wasSettled) && e.is("wrong_kind")) {
        return new JsonObject();
      }
      throw e;
    }
  }
}

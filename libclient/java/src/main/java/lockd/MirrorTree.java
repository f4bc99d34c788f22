// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.util.Collections;
import java.util.HashMap;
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

  private final Watch watch;
  private final String directory;
  private final int depth;
  private final TreeMap<String, Mirror.File> files = new TreeMap<>();
  private final Map<String, Long> readAt = new HashMap<>(); // Earlier events are skipped.
  private final Map<String, Long> unread = new HashMap<>(); // With their sizes.
  private Map<String, Mirror.File> snapshot; // Is null after a change.
  private long revision; // Of the last event.
  private boolean mustList;
  private boolean isSettled;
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
      mustList |= !isSettled; // After a failure, the reads may be ahead of the events.
      isSettled = false;
      try {
        catchUp();
        snapshot = snapshot != null ? snapshot : Collections.unmodifiableMap(new TreeMap<>(files));
        isSettled = true;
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
    while (true) {
      apply(Long.MAX_VALUE);
      if (mustList) {
        files.clear();
        readAt.clear();
        unread.clear();
        snapshot = null;
        mustList = false;
        list("");
      } else if (!unread.isEmpty()) {
        read();
      } else { // The reply follows all events of the last event's transaction.
        await("", link.send("node.stat", params("")));
        apply(revision);
        if (!mustList && unread.isEmpty()) {
          return;
        }
      }
    }
  }

  private void apply(long upTo) {
    for (JsonObject event : watch.takeUpTo(upTo, link)) {
      String kind = Json.text(event, "kind");
      revision = Json.number(event, "revision");
      mustList |= kind.equals("gap") || kind.equals("acl_changed");
      // The cell's name may differ from "local".
      String[] parts = Json.text(event, "name").split("/", depth + 1);
      if (mustList || Json.text(event, "node_kind").equals("directory") || parts.length <= depth
          || revision <= readAt.getOrDefault(parts[depth], 0L)) {
        continue;
      }
      byte[] content = Json.content(event);
      if (content == null && !kind.equals("deleted")) {
        unread.put(parts[depth], Json.number(event, "size"));
      }
      store(parts[depth], content);
    }
  }

  /** Null removes the file. */
  private void store(String name, byte[] content) {
    snapshot = null;
    readAt.remove(name);
    files.compute(name, (key, old) -> content == null ? null : new Mirror.File(content));
  }

  private void list(String below) throws InterruptedException, TimeoutException {
    JsonObject params = params(below);
    JsonObject page;
    do {
      page = await(below, link.send("node.list", params));
      for (JsonObject entry : Json.objects(page, "entries")) {
        params.add("after", entry.get("name"));
        String name = (below.isEmpty() ? "" : below + "/") + Json.text(entry, "name");
        JsonObject stat = Json.object(entry, "stat");
        if (Json.text(stat, "kind").equals("directory")) {
          list(name);
        } else if (entry.has("stat")) {
          unread.put(name, Json.number(stat, "size"));
        }
      }
    } while (Json.flag(page, "more"));
  }

  /** Reads one batch of the unread files. */
  private void read() throws InterruptedException, TimeoutException {
    Map<String, CompletableFuture<JsonObject>> replies = new HashMap<>();
    var names = unread.entrySet().iterator();
    for (long bytes = 0; names.hasNext() && bytes < BATCH_BYTES && replies.size() < BATCH_READS; ) {
      Map.Entry<String, Long> next = names.next();
      bytes += next.getValue();
      replies.put(next.getKey(), link.send("node.get", params(next.getKey())));
      names.remove();
    }
    for (var reply : replies.entrySet()) {
      JsonObject file = await(reply.getKey(), reply.getValue());
      store(reply.getKey(), Json.content(file));
      if (file.has("stat")) {
        readAt.put(reply.getKey(), Json.number(Json.object(file, "stat"), "revision"));
      }
    }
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
      if (e.is("no_node") || !name.isEmpty() && e.is(LockdException.DENIED, "wrong_kind")) {
        return new JsonObject();
      }
      throw e;
    }
  }
}

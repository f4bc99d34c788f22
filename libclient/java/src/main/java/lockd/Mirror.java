// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/**
 * A copy of the files below a directory, which a thread keeps current. While the cell is out of
 * reach, and after close(), it keeps the last snapshot. A snapshot has the files by their names
 * from the directory, and shows a transaction whole or not at all.
 */
public final class Mirror implements AutoCloseable {
  /** The content of a file. All snapshots share the array, so don't change it. */
  public record File(byte[] content) {
    /** The content, decoded as UTF-8. */
    public String text() {
      return new String(content, StandardCharsets.UTF_8);
    }
  }

  private final Engine engine;
  private final String name;
  private final Watch watch;
  private final MirrorTree tree;
  private final Signal changed = new Signal();
  private Map<String, File> newest;
  private Map<String, File> taken;
  private LockdException end;

  Mirror(LockdClient client, String name) throws InterruptedException {
    engine = client.engine;
    this.name = Names.full(name);
    long deadline = client.deadline();
    watch = client.watch(name).scope(Watch.Scope.SUBTREE).kinds("content", "delete", "acl")
        .content().start();
    tree = new MirrorTree(watch, this.name);
    try {
      newest = tree.settle(deadline);
    } catch (TimeoutException e) {
      throw new LockdException(LockdException.UNAVAILABLE, name + " wasn't read in time");
    } finally {
      if (newest == null) {
        watch.close();
      }
    }
    engine.background(this::follow);
  }

  /** The newest snapshot. Throws the reason if the mirror has failed, for example "denied". */
  public synchronized Map<String, File> files() {
    if (end != null && !end.is(LockdException.CLOSED)) {
      throw new LockdException(end.code(), end.getMessage());
    }
    return newest;
  }

  /**
   * Returns the newest snapshot at the first call, and later waits for a newer one. Throws "closed"
   * if the mirror or the client is closed.
   */
  public Map<String, File> take() throws InterruptedException {
    while (true) {
      CompletableFuture<Void> next;
      synchronized (this) {
        if (end != null) {
          throw new LockdException(end.code(), end.getMessage());
        }
        if (newest != taken) {
          taken = newest;
          return taken;
        }
        next = changed.next();
      }
      Signal.await(next, Clock.NEVER);
    }
  }

  @Override
  public void close() {
    stop(new LockdException(LockdException.CLOSED, "the mirror is closed"));
  }

  private void follow() throws TimeoutException {
    try {
      for (; ; watch.awaitEvent(tree.listAt)) {
        publish(tree.settle(Clock.NEVER));
      }
    } catch (InterruptedException e) {
      if (!engine.closed) {
        throw new IllegalStateException(e); // The task begins again.
      }
      close();
    } catch (LockdException e) {
      if (!e.is(LockdException.CLOSED)) {
        Engine.log("the mirror of " + name + " has ended: " + e.getMessage());
      }
      stop(e);
    }
  }

  private synchronized void publish(Map<String, File> snapshot) {
    newest = end == null ? snapshot : newest;
    changed.fire();
  }

  private void stop(LockdException reason) {
    synchronized (this) {
      end = end != null ? end : reason;
      changed.fire();
    }
    watch.close();
  }
}

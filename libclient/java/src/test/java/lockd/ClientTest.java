// SPDX-License-Identifier: Apache-2.0

package lockd;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import com.google.gson.JsonArray;
import com.google.gson.JsonParser;
import java.io.FileInputStream;
import java.io.IOException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import lockd.testing.TemporaryCell;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.Timeout;

/** What the tests with real cells, in tests/process/clients, can't reach. */
public class ClientTest {
  @Rule public final Timeout limit = Timeout.seconds(60);
  private long monotonic = -5;
  private long wall = 1_000_000_000_000L;
  private long sinceBoot = 700;

  @Test
  public void theClockCountsSleepButNoChangeOfTheWallClock() {
    Clock clock = new Clock(() -> monotonic, () -> wall, () -> sinceBoot);
    long start = clock.read();
    wall += 3_600_000;
    assertEquals(start, clock.read());
    wall += 60_000;
    sinceBoot += 60_000;
    assertEquals(start + 60_000, clock.read());
    monotonic += 7;
    sinceBoot += 7;
    wall -= 1_000_000_000;
    assertEquals(start + 60_007, clock.read());
  }

  @Test
  public void acknowledgementsCoverExactlyTheFinishedNumbers() {
    Random random = new Random(1);
    Session session = new Session(null, Json.of(), 0);
    List<Long> open = new ArrayList<>();
    BitSet finished = new BitSet();
    for (int round = 0; round < 200; round++) {
      while (!open.isEmpty() && random.nextInt(4) > 0) {
        long number = open.remove(random.nextInt(open.size()));
        session.finish(number);
        finished.set((int) number);
      }
      for (int count = 1 + random.nextInt(8); count > 0; count--) {
        open.add(session.takeNumber());
      }
      BitSet acknowledged = new BitSet();
      for (int turn = 0; turn < 2 + open.size() / 16; turn++) {
        StringBuilder text = new StringBuilder();
        session.appendAck(text);
        JsonArray ack = JsonParser.parseString(text.toString()).getAsJsonArray();
        acknowledged.set(1, ack.remove(0).getAsInt() + 1);
        assertTrue(ack.size() <= 16);
        ack.forEach(range -> acknowledged.set(range.getAsJsonArray().get(0).getAsInt(),
            range.getAsJsonArray().get(1).getAsInt() + 1));
      }
      assertEquals(finished, acknowledged);
    }
  }

  @Test
  public void lossInterruptsTheHolder() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings().lease(Duration.ofSeconds(3)));
      HeldLock lock = client.lock("a").interruptOnLoss().acquire();
      cell.expire("a");
      assertThrows(InterruptedException.class, () -> Thread.sleep(60_000));
      assertTrue(lock.lost().isDone());
      assertEquals("lock_lost", assertThrows(LockdException.class, lock::close).code());
    }
  }

  @Test
  public void anInterruptedThreadStillReleasesItsLock() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings());
      HeldLock lock = client.lock("a").acquire();
      Thread.currentThread().interrupt();
      lock.close();
      assertTrue(Thread.interrupted());
      assertFalse(client.isHeld(lock.sequencer()));
    }
  }

  @Test
  public void backlogOfWritesIsNotMerged() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings());
      Watch first = client.watch("a").start();
      client.put("a", "");
      final String cursor = first.take().cursor();
      first.close();
      Op[] writes = Collections.nCopies(50, Op.put("a", new byte[4000])).toArray(Op[]::new);
      for (int i = 0; i < 60; i++) {
        client.transaction().then(writes).commit();
      }
      client.delete("a");
      Watch resumed = client.watch("a").content().after(cursor).start();
      int count = 0;
      while (resumed.take().kind() == Watch.Kind.WRITTEN) {
        count++;
      }
      assertEquals(60 * writes.length, count);
    }
  }

  @Test
  public void anInterruptedAcquireThatIsRefusedCostsNoOtherLock() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings());
      final HeldLock other = client.lock("a").acquire();
      Call call = new Call(client.engine, "lock.acquire", "", Session.Purpose.LOCKS,
          Json.of("name", "/ls/local/../b"));
      Thread caller = Thread.currentThread();
      call.before = link -> caller.interrupt();
      HeldLock lock = new HeldLock(client.engine, "");
      synchronized (client.engine) { // Keeps the background from using the call.
        synchronized (client.engine.route("").link) { // Holds back the request.
          assertThrows(InterruptedException.class, () -> lock.acquire(call, Clock.NEVER));
        }
        call.before = link -> { };
      }
      for (boolean isOver = false; !isOver; Thread.yield()) {
        synchronized (client.engine) {
          isOver = !client.engine.locks.contains(lock);
        }
      }
      assertTrue(other.isValid());
    }
  }

  @Test
  public void closingAnObserverEndsItsReadWhileTheCellIsDown() throws Exception {
    TemporaryCell cell = new TemporaryCell();
    Settings settings = new Settings().endpoints(cell.endpoints()).ignoreEnvironment();
    try (LockdClient client = LockdClient.connect(settings)) {
      Observer observer = client.observe("a");
      cell.close();
      CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS).execute(observer::close);
      assertEquals("closed", assertThrows(LockdException.class, observer::take).code());
    }
  }

  @Test
  public void callbacksRunInThreadsOfTheirOwn() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings());
      var ran = client.lock("a").acquire().lost().thenApply(reason -> Thread.currentThread());
      client.close();
      assertEquals("lockd-callback", ran.get().getName());
    }
  }

  @Test
  public void shorterLeaseBringsTheNextKeepAliveForward() {
    Session session = new Session(null, Json.of("lease_ms", 60_000), 0);
    session.keepAliveAt = 45_000 + 20_000;
    session.renew(45_000, Json.of("lease_ms", 12_000));
    assertEquals(45_000 + 4000, session.keepAliveAt);
  }

  @Test
  public void extremeDurationsDoNotOverflow() throws Exception {
    Duration forever = ChronoUnit.FOREVER.getDuration();
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings().timeout(forever));
      assertTrue(client.lock("a").tryAcquire(forever).isPresent());
      assertFalse(client.lock("a").tryAcquire(Duration.ofSeconds(Long.MIN_VALUE)).isPresent());
      assertThrows(LockdException.class, () -> cell.connect(new Settings().lease(forever)));
    }
  }

  @Test
  public void theUptimeNeedsNoFreeDescriptor() throws Exception {
    Process child = new ProcessBuilder("sh", "-c", "ulimit -n 64; exec \"$@\"", "sh",
        System.getProperty("java.home") + "/bin/java", "-cp", System.getProperty("java.class.path"),
        WithoutDescriptors.class.getName()).start();
    assertEquals(0, child.waitFor());
  }

  static final class WithoutDescriptors {
    public static void main(String[] arguments) {
      long before = Clock.uptime();
      List<FileInputStream> files = new ArrayList<>();
      try {
        while (true) {
          files.add(new FileInputStream("/dev/null"));
        }
      } catch (IOException expected) {
        System.exit(Clock.uptime() - before < 3_600_000 ? 0 : 1);
      }
    }
  }

  @Test
  public void leaseIsCountedWithDriftAndMargin() {
    assertEquals(5 + 11_880 - 3000, new Session(null, Json.of("lease_ms", 12_000), 5).safeUntil);
    assertEquals(5 + 1980 - 500, new Session(null, Json.of("lease_ms", 2000), 5).safeUntil);
    assertEquals(5 + 59_400 - 10_000, new Session(null, Json.of("lease_ms", 60_000), 5).safeUntil);
  }

  @Test
  public void checksAndGrantsReadTheClock() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings());
      HeldLock lock = client.lock("a").acquire();
      synchronized (client.engine) { // Keeps the timer out.
        lock.sessions.get(0).safeUntil = Clock.now();
        assertTrue(lock.lost().isDone());
        assertFalse(lock.isValid());
      }
      Call call = new Call(client.engine, "lock.acquire", "", Session.Purpose.LOCKS,
          Json.of("name", "/ls/local/b", "create", true));
      call.before = link -> {
        call.session.safeUntil = Clock.now();
        call.session.keepAliveAt = Clock.NEVER;
      };
      assertFalse(new HeldLock(client.engine, "/ls/local/b").acquire(call, Clock.NEVER));
    }
  }

  @Test
  public void waitThatNewMasterHasRestartedEndsAsLocked() throws Exception {
    try (TemporaryCell cell = new TemporaryCell()) {
      LockdClient client = cell.connect(new Settings());
      client.lock("a").acquire();
      Call call = new Call(client.engine, "lock.acquire", "", Session.Purpose.LOCKS,
          Json.of("name", "/ls/local/a"));
      call.hasLostAttempt = true;
      HeldLock lock = new HeldLock(client.engine, "/ls/local/a");
      assertEquals("locked",
          assertThrows(LockdException.class, () -> lock.acquire(call, Clock.now())).code());
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import lockd.testing.TemporaryCell;
import org.junit.After;
import org.junit.Rule;
import org.junit.Test;
import org.junit.function.ThrowingRunnable;
import org.junit.rules.Timeout;

/** Makes memory run out at chosen steps, which a heap that is really full would hit by chance. */
public class FullHeapTest {
  @Rule public final Timeout limit = Timeout.seconds(120);
  private final TemporaryCell cell = new TemporaryCell();
  private final AtomicBoolean isFull = new AtomicBoolean(true);

  public FullHeapTest() throws Exception {}

  @After
  public void stopCell() throws Exception {
    cell.close();
  }

  private void failOnce() {
    if (isFull.getAndSet(false)) {
      throw new OutOfMemoryError();
    }
  }

  private static Field field(Class<?> type, String name) throws Exception {
    Field field = type.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }

  private LockdClient connect() throws Exception {
    return cell.connect(new Settings().lease(Duration.ofSeconds(5)));
  }

  private void assertBecomesFree(String name) throws Exception {
    assertTrue(name, cell.connect(new Settings()).lock(name).tryAcquire(Duration.ofSeconds(20))
        .isPresent());
  }

  @Test
  public void noLockStaysHeldAfterAnErrorInItsAcquire() throws Exception {
    LockdClient client = connect();
    HeldLock first = client.lock("first").acquire();
    field(Session.class, "window").set(first.sessions.get(0), new Semaphore(Session.WINDOW) {
      @Override
      public void release() {
        super.release();
        failOnce();
      }
    });
    assertThrows(OutOfMemoryError.class, () -> client.lock("a").acquire());
    assertBecomesFree("a");
  }

  @Test
  @SuppressWarnings("unchecked")
  public void noLockStaysHeldThatTheProgramHasNotReceived() throws Exception {
    ((ThreadLocal<List<HeldLock>>) field(HeldLock.class, "ARMED").get(null)).set(new ArrayList<>() {
      @Override
      public boolean add(HeldLock lock) {
        throw new OutOfMemoryError();
      }
    });
    List<ThrowingRunnable> calls = List.of(
        () -> connect().withLock("0", lock -> null),
        () -> connect().lock("1").interruptOnLoss().acquire(),
        () -> connect().lock("2").interruptOnLoss().tryAcquire(Duration.ZERO),
        () -> connect().lock("3").interruptOnLoss().campaign(new byte[1]));
    calls.forEach(call -> assertThrows(OutOfMemoryError.class, call));
    for (int i = 0; i < calls.size(); i++) {
      assertBecomesFree(String.valueOf(i));
    }
  }

  @Test
  public void returnedWorkKeepsItsLock() throws Exception {
    CompletableFuture<Boolean> wasHeld = new CompletableFuture<>();
    FutureTask<Object> run = new FutureTask<>(() -> cell.connect(new Settings()).withLock("a",
        lock -> new ArrayList<>(List.of(wasHeld.completeAsync(lock::isValid,
            CompletableFuture.delayedExecutor(500, TimeUnit.MILLISECONDS)))) {
          @Override
          public Object[] toArray() {
            failOnce();
            return super.toArray();
          }
        }));
    run.run();
    assertFalse(isFull.get());
    assertTrue(wasHeld.get());
  }

  @Test
  public void resultsThatNeverFitEndTheBlock() throws Exception {
    assertThrows(OutOfMemoryError.class, () -> connect().withLock("a", lock -> new ArrayList<>() {
      @Override
      public Object[] toArray() {
        LockSupport.parkNanos(10_000_000);
        throw new OutOfMemoryError();
      }
    }));
    assertBecomesFree("a");
  }

  @Test
  public void theClientFinishesItsCloseAfterAnError() throws Exception {
    LockdClient client = cell.connect(new Settings());
    CompletableFuture<Void> holds = new CompletableFuture<>();
    CompletableFuture<Void> end = new CompletableFuture<>();
    new Thread(new FutureTask<>(() -> client.withLock("a", lock -> {
      holds.complete(null);
      return end.join();
    }))) {
      @Override
      public StackTraceElement[] getStackTrace() {
        failOnce();
        return super.getStackTrace();
      }
    }.start();
    holds.get();
    assertThrows(OutOfMemoryError.class, client::close);
    end.complete(null);
    assertBecomesFree("a");
    for (boolean isOver = false; !isOver; Thread.sleep(10)) {
      synchronized (client.engine) {
        isOver = client.engine.stopped;
      }
    }
  }

  @Test
  public void checksReportLossesThatTheyFindThemselves() throws Exception {
    LockdClient client = connect();
    HeldLock lock = client.lock("a").acquire();
    synchronized (client.engine) {
      lock.sessions.get(0).safeUntil = 0;
      lock.sessions = new ArrayList<>(lock.sessions) {
        @Override
        public void forEach(Consumer<? super Session> action) {
          failOnce();
          super.forEach(action);
        }
      };
      assertFalse(lock.isValid());
      assertFalse(isFull.get());
    }
    assertBecomesFree("a");
  }

  @Test
  public void theUptimeNeedsNoMemory() throws Exception {
    final ThreadMXBean meter = (ThreadMXBean) ManagementFactory.getThreadMXBean();
    long earlier = Clock.uptime();
    String seconds = Files.readString(Path.of("/proc/uptime")).split(" ")[0];
    long ms = Math.round(Double.parseDouble(seconds) * 1000);
    assertTrue(seconds, earlier <= ms && ms <= Clock.uptime());
    long before = meter.getCurrentThreadAllocatedBytes();
    for (int i = 0; i < 1000; i++) {
      Clock.uptime();
    }
    assertEquals(0, (meter.getCurrentThreadAllocatedBytes() - before) / 1000);
  }

  @Test
  public void waitingHoldersKeepHalfOfTheMargin() throws Exception {
    assertEquals(List.of(false, true), List.of(isInterruptedAt(20_000), isInterruptedAt(31_000)));
  }

  /** At this time within a margin of a minute. */
  private boolean isInterruptedAt(long ms) throws Exception {
    LockdClient client = cell.connect(new Settings());
    CompletableFuture<HeldLock> holds = new CompletableFuture<>();
    Thread holder = new Thread(new FutureTask<>(() -> {
      holds.complete(client.lock("a" + ms).interruptOnLoss().acquire());
      while (!Thread.currentThread().isInterrupted()) {
        LockSupport.park(holds);
      }
      return null;
    }));
    holder.start();
    HeldLock lock = holds.get();
    while (LockSupport.getBlocker(holder) != holds || holder.getState() != Thread.State.WAITING) {
      Thread.sleep(1);
    }
    synchronized (client.engine) { // Holds up the timer.
      Session session = lock.sessions.get(0);
      session.safeUntil = Clock.now() - ms;
      session.leaseUntil = session.safeUntil + 60_000;
      Thread.sleep(200); // The timer ends its tick outside the monitor.
      client.engine.lacksMemory = true;
      lock.stopIfUnsafe();
      return holder.isInterrupted();
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

import java.lang.management.ManagementFactory;
import java.lang.reflect.Field;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.logging.Logger;
import java.util.stream.Stream;
import lockd.HeldLock;
import lockd.LockRequest;
import lockd.LockdClient;
import lockd.LockdException;
import lockd.Mirror;
import lockd.Settings;
import lockd.Watch;
import lockd.WriteOption;

/** What programs do to the library. Each habit notes the faults that it finds. */
final class Habits {
  private static final Logger LOGGER = Logger.getLogger("lockd");
  private static Object[] ballast;

  private final List<String> faults = new ArrayList<>();
  private final LockdClient client;
  private final String name;

  Habits(LockdClient client, String name) {
    this.client = client;
    this.name = name;
  }

  List<String> run(String kind) throws Exception {
    switch (kind) {
      case "misuse" -> misuse();
      case "unused" -> unused();
      case "reused" -> reused();
      case "unfinished" -> unfinished();
      case "nested" -> nested();
      case "outer_loss" -> outerLoss();
      case "handled_loss" -> handledLoss();
      case "callbacks" -> callbacks();
      case "no_threads" -> noThreads();
      case "starved_threads" -> starvedThreads();
      case "no_memory" -> noMemory();
      case "swallowed_interrupt" -> swallowedInterrupt();
      case "brief_shortage" -> briefShortage();
      case "interrupts" -> interrupts();
      case "close" -> close();
      case "close_with_delay" -> closeWithDelay();
      case "slow_stop" -> slowStop();
      case "iterator" -> iterator();
      default -> throw new IllegalArgumentException(kind);
    }
    return faults;
  }

  private void expect(boolean holds, String fault) {
    if (!holds) {
      faults.add(fault);
    }
  }

  private void refused(String what, Callable<?> misuse) throws Exception {
    try {
      misuse.call();
      faults.add(what);
    } catch (LockdException e) {
      expect(e.is(LockdException.INVALID), what + ": " + e);
    } catch (NullPointerException | IllegalStateException expected) {
      // As loud.
    }
  }

  private void misuse() throws Exception {
    final String held = client.lock(name + "-lock").acquire().sequencer();
    refused("a null guard", () -> client.put(name, "", WriteOption.ifHeld(null)));
    refused("an empty guard", () -> client.put(name, "", WriteOption.ifHeld("")));
    refused("a null option", () -> client.put(name, "", (WriteOption) null));
    refused("two guards",
        () -> client.put(name, "", WriteOption.ifHeld(held + "0"), WriteOption.ifHeld(held)));
    refused("a tiny TTL", () -> client.put(name, "", WriteOption.ttl(Duration.ofNanos(30))));
    refused("a tiny delay", () -> client.lock(name).lockDelay(Duration.ofNanos(30)).acquire());
    refused("a null timeout", () -> client.lock(name).tryAcquire(null));
  }

  private static List<String> warnings() {
    List<String> warnings = new CopyOnWriteArrayList<>();
    LOGGER.setFilter(line -> !warnings.add(line.getMessage()));
    return warnings;
  }

  private void unused() throws Exception {
    final List<String> warnings = warnings();
    client.lock(name).shared().acquire().close();
    client.close();
    expect(warnings.isEmpty(), "a false warning: " + warnings);
    try (LockdClient other = LockdClient.connect()) {
      other.lock(name);
    }
    expect(warnings.toString().contains("locks nothing"), "no warning at the close");
    warnings.clear();
    try (LockdClient other = LockdClient.connect()) {
      for (other.lock(name); warnings.isEmpty(); Thread.sleep(50)) {
        System.gc();
      }
    }
  }

  private void reused() throws Exception {
    LockRequest both = client.lock(name);
    both.shared().acquire().close();
    refused("a writer after a reader", both::acquire);

    LockRequest writers = client.lock(name);
    final LockRequest readers = writers.shared();
    FutureTask<?> write = new FutureTask<>(() -> {
      refused("a writer before any reader", writers::acquire);
      return null;
    });
    new Thread(write).start();
    write.get();
    LockRequest changed = client.lock(name);
    final LockRequest kept = changed.shared();
    List<String> warnings = warnings();
    for (LockRequest request : List.of(readers, readers, changed, changed)) {
      expect(request.acquire().sequencer().contains("shared"), "a reader isn't shared");
    }
    expect(warnings.size() == 1, "the ignored result has caused the warnings " + warnings);
    refused("a reader after a writer", kept::acquire);

    LockRequest configured = client.lock(name);
    configured.shared();
    FutureTask<String> read = new FutureTask<>(() -> configured.acquire().sequencer());
    new Thread(read).start();
    expect(read.get().contains("shared"), "a reader in another thread isn't shared");
  }

  private void unfinished() throws Exception {
    var later = CompletableFuture.delayedExecutor(200, TimeUnit.MILLISECONDS);
    List<CompletableFuture<Boolean>> steps =
        client.withLock(name, lock -> List.of(CompletableFuture.supplyAsync(lock::isValid, later)));
    expect(steps.get(0).get(), "a future");
    CompletableFuture<Boolean> step = new CompletableFuture<>();
    try {
      client.withLock(name, lock -> {
        later.execute(() -> step.complete(lock.isValid()));
        Thread.currentThread().interrupt();
        return Map.of("step", List.of(CompletableFuture.completedFuture(Map.of(step, 1))))
            .entrySet();
      });
      faults.add("the interrupt was swallowed");
    } catch (InterruptedException e) {
      expect(step.getNow(false), "a nested future, after an interrupt");
    }
    refused("a stream", () -> client.withLock(name, lock -> Stream.of(1)));
    expect(client.lock(name).tryAcquire(Duration.ZERO).isPresent(), "the lock wasn't released");
  }

  private void nested() throws Exception {
    CompletableFuture<Void> job = new CompletableFuture<>();
    CompletableFuture<Void> innerJob = new CompletableFuture<>();
    try {
      client.withLock(name + "/outer", outer -> {
        try {
          client.withLock(name + "/inner", inner -> new CompletableFuture<>().get());
        } catch (LockdException e) {
          expect(e.is("lock_lost") && e.getCause() instanceof InterruptedException, e.toString());
        }
        expect(Thread.interrupted(), "the interrupt was swallowed");
        var minimal = new CompletableFuture<>().minimalCompletionStage();
        return List.of(minimal, job, CompletableFuture.completedFuture(innerJob),
            minimal.thenApply(value -> value));
      });
      faults.add("the outer loss wasn't reported");
    } catch (LockdException e) {
      expect(e.is("lock_lost") && !Thread.interrupted(), "the interrupt outlasts the lock");
      expect(job.isCancelled(), "the returned future still runs");
      expect(innerJob.isCancelled(), "the future in a finished future still runs");
    }
  }

  /** Closing this client makes its locks get lost at a chosen moment. */
  private static LockdClient secondClient() throws InterruptedException {
    Duration minute = Duration.ofMinutes(1);
    return LockdClient.connect(new Settings().lease(minute).timeout(minute));
  }

  /** The inner lock has a session of its own, so it stays valid. */
  private void outerLoss() throws Exception {
    LockdClient other = secondClient();
    Thread closer = new Thread(other::close);
    CompletableFuture<Void> job = new CompletableFuture<>();
    try {
      other.withLock(name + "/outer", outer -> client.withLock(name + "/inner", inner -> {
        closer.start();
        return job.completeOnTimeout(null, 1, TimeUnit.MINUTES);
      }));
      faults.add("the outer loss wasn't reported");
    } catch (LockdException e) {
      expect(e.is("lock_lost"), e.toString());
      expect(job.isCancelled(), "the returned future has continued without the outer lock");
    }
    closer.join();
  }

  /** The program never closes the first lock, which ends with its client. */
  private void handledLoss() throws Exception {
    try (LockdClient other = secondClient()) {
      other.lock(name + "/first").interruptOnLoss().acquire();
    }
    expect(Thread.interrupted(), "the first loss hasn't interrupted the holder");
    HeldLock second = client.lock(name + "/second").interruptOnLoss().acquire();
    client.close();
    try {
      second.close();
      faults.add("the second loss wasn't reported");
    } catch (LockdException e) {
      expect(e.is("lock_lost"), e.toString());
      expect(!Thread.interrupted(), "the first loss has interrupted the thread again");
    }
  }

  private void callbacks() throws Exception {
    CompletableFuture<Void> end = new CompletableFuture<>();
    client.lock(name + "/0").acquire().lost().thenRun(end::join);
    HeldLock lock = client.lock(name + "/1").acquire();
    lock.lost().thenRun(end::join);
    final CompletableFuture<String> told = lock.lost().thenApply(reason -> reason);
    lock.lost().cancel(true);
    HeldLock woken = client.lock(name + "/2").acquire();
    CompletableFuture<String> waiting = woken.lost().thenApply(reason -> reason);
    woken.lost().complete("shutdown");
    expect(waiting.isDone(), "completing the future doesn't wake its other users");
    try {
      client.withLock(name + "/inner", inner -> {
        Runnable close = () -> new FutureTask<>(inner::close, null).run();
        return inner.lost().thenRun(close).join();
      });
      faults.add("a callback has hidden the loss from withLock()");
    } catch (LockdException e) {
      expect(!Thread.interrupted(), "the interrupt outlasts the lock");
    }
    expect(told.get().contains("is lost"), "no reason");
    end.complete(null);
  }

  private static Object member(Object object, String... path) throws Exception {
    for (String step : path) {
      Field field = object.getClass().getDeclaredField(step);
      field.setAccessible(true);
      object = field.get(object);
    }
    return object;
  }

  /** The operating system's limits don't apply to root, so this makes the pools fail. */
  private void noThreads() throws Exception {
    for (Object pool : List.of(member(client, "engine", "threads", "pool"),
        member(client, "engine", "reporter", "callbacks", "pool"))) {
      ((ThreadPoolExecutor) pool).setKeepAliveTime(1, TimeUnit.NANOSECONDS);
      ((ThreadPoolExecutor) pool).setThreadFactory(work -> {
        throw new OutOfMemoryError("unable to create native thread");
      });
    }
  }

  /** The heap runs full just after each thread has started. */
  private void starvedThreads() throws Exception {
    Object callbacks = member(client, "engine", "reporter", "callbacks");
    Field threads = callbacks.getClass().getDeclaredField("threads");
    threads.setAccessible(true);
    threads.set(callbacks, new CopyOnWriteArraySet<Thread>() {
      @Override
      public boolean add(Thread thread) {
        throw new OutOfMemoryError("Java heap space");
      }
    });
  }

  /** The heap stays full until the holder is interrupted. Afterwards, the client must work. */
  private void noMemory() throws Exception {
    HeldLock lock = client.lock(name + "/full").interruptOnLoss().acquire();
    final CompletableFuture<String> lost = lock.lost();
    fillHeapUntil(Thread.currentThread()::isInterrupted);
    expect(Thread.currentThread().isInterrupted(), "the holder wasn't interrupted");
    new FutureTask<>(lock::close, null).run();
    expect(!isInterruptedWithin(300), "an interrupt came after the lock was closed");
    lost.get();
  }

  /** The heap stays full until the interrupt wakes a holder, which survives the resulting error. */
  private void swallowedInterrupt() throws Exception {
    CompletableFuture<Void> sleeps = new CompletableFuture<>();
    AtomicBoolean woken = new AtomicBoolean();
    FutureTask<Boolean> worker = new FutureTask<>(() -> {
      client.lock(name + "/full").interruptOnLoss().acquire();
      sleeps.complete(null);
      while (true) {
        try {
          return isInterruptedWithin(woken.get() ? 20_000 : 60_000);
        } catch (OutOfMemoryError expected) {
          // The work goes on.
        } finally {
          woken.set(true);
        }
      }
    });
    new Thread(worker).start();
    sleeps.get();
    fillHeapUntil(woken::get);
    expect(worker.get(), "the holder works on without its lock");
  }

  /** The library's own threads needn't notice the shortage that swallows an interrupt. */
  private void briefShortage() throws Exception {
    client.lock(name + "/full").interruptOnLoss().acquire();
    expect(isInterruptedWithin(60_000), "the holder wasn't interrupted");
    try {
      ballast = new Object[Integer.MAX_VALUE / 2];
      faults.add("the heap is too large for this test");
    } catch (OutOfMemoryError e) {
      int repeats = 0;
      while (repeats < 10 && isInterruptedWithin(repeats == 0 ? 20_000 : 500)) {
        repeats++;
      }
      expect(repeats > 0, "the interrupt wasn't repeated");
      expect(repeats < 10, "the interrupts outlast the shortage");
    }
  }

  private static boolean isInterruptedWithin(long ms) {
    try {
      Thread.sleep(ms);
      return false;
    } catch (InterruptedException e) {
      return true;
    }
  }

  private static void fillHeapUntil(BooleanSupplier isOver) {
    LockSupport.parkNanos(System.nanoTime() % 2); // Links both calls while there is memory.
    for (long end = System.nanoTime() + 60_000_000_000L;
        !isOver.getAsBoolean() && System.nanoTime() < end; LockSupport.parkNanos(20_000_000)) {
      try {
        while (!isOver.getAsBoolean()) {
          ballast = new Object[] {ballast};
        }
      } catch (OutOfMemoryError expected) {
        // The program survives that.
      }
    }
    ballast = null;
  }

  private static Stream<Thread> threads() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().startsWith("lockd"));
  }

  private void interrupts() throws Exception {
    Mirror mirror = client.mirror(name);
    for (int i = 0; i < 5; i++) {
      threads().forEach(Thread::interrupt);
      Thread.sleep(60);
    }
    client.put(name + "/after", "");
    while (!mirror.take().containsKey("after")) {
      expect(!Thread.interrupted(), "interrupted");
    }
  }

  private void close() throws Exception {
    client.lock(name + "/lock").acquire().lost();
    client.watch(name).start();
    client.mirror(name);
    client.register(name + "/file", "");
    CountDownLatch begun = new CountDownLatch(1);
    CountDownLatch stopped = new CountDownLatch(1);
    new Thread(new FutureTask<>(() -> client.withLock(name + "/work", lock -> {
      begun.countDown();
      try {
        Thread.sleep(60_000);
      } catch (InterruptedException loss) {
        Thread.sleep(300);
        stopped.countDown();
      }
      return null;
    }))).start();
    begun.await();
    client.close();
    expect(stopped.getCount() == 0, "the lock was released before its work had stopped");
    threads().forEach(thread -> faults.add(thread + " still runs"));
  }

  private void closeWithDelay() throws Exception {
    CountDownLatch begun = new CountDownLatch(1);
    CountDownLatch stopped = new CountDownLatch(1);
    new Thread(new FutureTask<>(() -> client.lock(name).lockDelay(Duration.ofMinutes(1))
        .withLock(lock -> {
          begun.countDown();
          try {
            Thread.sleep(60_000);
          } catch (InterruptedException loss) {
            Thread.sleep(4000); // Without a lock-delay, close() waits for 3 s.
            stopped.countDown();
          }
          return null;
        }))).start();
    begun.await();
    client.close();
    expect(stopped.getCount() == 0, "the lock was released within its lock-delay");
  }

  /** An interrupt of a thread that uses a FileChannel waits for the disk. */
  private void slowStop() throws Exception {
    CountDownLatch begun = new CountDownLatch(3);
    CountDownLatch interrupted = new CountDownLatch(2);
    for (String each : List.of("/a", "/b")) {
      new Thread(new FutureTask<>(() -> client.withLock(name + each, lock -> {
        begun.countDown();
        while (!Thread.currentThread().isInterrupted()) {
          Thread.yield();
        }
        return null;
      }))) {
        @Override
        public void interrupt() {
          interrupted.countDown();
          FutureTask<Boolean> both = new FutureTask<>(() -> interrupted.await(9, TimeUnit.SECONDS));
          both.run();
          expect(interrupted.getCount() == 0, "one holder's interrupt has delayed another's");
          super.interrupt();
        }
      }.start();
    }
    CountDownLatch stopped = new CountDownLatch(1);
    FutureTask<Void> job = new FutureTask<>(() -> {
      try {
        begun.countDown();
        Thread.sleep(60_000);
      } catch (InterruptedException loss) {
        Thread.sleep(300);
        stopped.countDown();
      }
      return null;
    });
    new Thread(new FutureTask<>(() -> client.withLock(name + "/c", lock -> {
      new Thread(job).start();
      return job;
    }))).start();
    begun.await();
    Thread second = new Thread(() -> {
      client.close();
      expect(stopped.getCount() == 0, "one of two calls of close() has returned too early");
    });
    second.start();
    client.close();
    expect(stopped.getCount() == 0, "the lock was released before its returned work had stopped");
    second.join();
  }

  private void iterator() throws Exception {
    Watch watch = client.watch(name).start();
    closeDuring(watch, watch::take);
    Mirror mirror = client.mirror(name);
    mirror.take();
    closeDuring(mirror, mirror::take);
  }

  /** Before Java 24, a virtual thread that waits in a monitor keeps its carrier thread. */
  private void closeDuring(AutoCloseable source, Callable<?> take) throws Exception {
    Thread taker = new Thread(new FutureTask<>(take), "taker");
    taker.start();
    while (taker.getState() != Thread.State.TIMED_WAITING) {
      Thread.sleep(10);
    }
    expect(LockSupport.getBlocker(taker) != null
        && Stream.of(ManagementFactory.getThreadMXBean().dumpAllThreads(true, false)).noneMatch(
            info -> info.getThreadName().equals("taker") && info.getLockedMonitors().length > 0),
        "a taker waits in a monitor");
    source.close();
    taker.join();
  }
}

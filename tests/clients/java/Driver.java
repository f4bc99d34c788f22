// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import lockd.HeldLock;
import lockd.LockdClient;
import lockd.LockdException;
import lockd.Settings;
import lockd.Watch;

/** Lets tests use the Maven artifact; tests/process/harness/drivers.py describes the modes. */
final class Driver {
  private Driver() {}

  public static void main(String[] words) throws Exception {
    switch (words[0]) {
      case "serve" -> new Server().serve();
      case "conform" -> conform(Duration.ofMillis(Long.parseLong(words[1])));
      default -> bench(Integer.parseInt(words[1]), Long.parseLong(words[2]),
          Long.parseLong(words[3]));
    }
    System.exit(0);
  }

  private static void conform(Duration lease) throws InterruptedException {
    Settings settings = new Settings().lease(lease).timeout(Duration.ofMinutes(1));
    CompletableFuture<Void> ended = new CompletableFuture<>();
    Thread worker = Thread.currentThread();
    try (LockdClient client = LockdClient.connect(settings)) {
      new Thread(() -> interruptAtInput(worker, ended)).start();
      try {
        work(client, System.getenv().getOrDefault("CONFORMANCE_TASK", "hold"), ended);
      } catch (InterruptedException e) {
        System.out.println("cancelled");
      } catch (LockdException e) {
        if (!e.is(LockdException.LOCK_LOST)) {
          throw e;
        }
      }
      ended.join();
    }
  }

  private static void interruptAtInput(Thread worker, CompletableFuture<Void> ended) {
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(x -> worker.interrupt());
    worker.interrupt();
    ended.complete(null);
  }

  private static void work(LockdClient client, String task, CompletableFuture<Void> ended)
      throws InterruptedException {
    if (task.equals("watch")) {
      Watch watch = client.watch("conformance").scope(Watch.Scope.SUBTREE).start();
      System.out.println("watching");
      while (true) {
        Watch.Event event = watch.take();
        System.out.println(event.kind() == Watch.Kind.GAP ? "gap"
            : "event " + event.name() + " " + event.revision());
      }
    }
    do {
      try (HeldLock lock = client.lock("conformance/lock").acquire()) {
        System.out.println("held " + lock.token());
        if (task.equals("cycles")) {
          System.out.println("released");
        } else {
          lock.lost().thenRun(() -> System.out.println("lost"));
          ended.join();
        }
      }
    } while (task.equals("cycles"));
  }

  private static void bench(int tasks, long warmupMs, long measuredMs) throws Exception {
    AtomicLong cycles = new AtomicLong();
    AtomicBoolean stopped = new AtomicBoolean();
    ExecutorService threads = Executors.newCachedThreadPool();
    List<Future<Void>> loops = new ArrayList<>();
    try (LockdClient client = LockdClient.connect()) {
      for (int i = 0; i < tasks; i++) {
        String name = "bench/" + i;
        Callable<Void> loop = () -> {
          for (; !stopped.get(); cycles.incrementAndGet()) {
            client.lock(name).acquire().close();
          }
          return null;
        };
        loops.add(threads.submit(loop));
      }
      Thread.sleep(warmupMs);
      long before = cycles.get();
      long began = System.nanoTime();
      Thread.sleep(measuredMs);
      System.out.println((cycles.get() - before) * 1e9 / (System.nanoTime() - began));
      stopped.set(true);
      for (Future<Void> loop : loops) {
        loop.get();
      }
    }
  }
}

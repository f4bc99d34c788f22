// SPDX-License-Identifier: Apache-2.0

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayList;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryUntilElapsed;

/**
 * Uses Curator's lock, leader election and cache at the servers that the argument lists.
 *
 * <p>The program prints the name of each check before it makes the check, and exits with status 1
 * at the first failure. After the line "contending", its clients contend for a lock until standard
 * input ends. applications.py kills masters during that time.
 */
public class CuratorRecipes {
    private static final int PATIENCE_SECONDS = 60;
    private static final int CONTENDERS = 4;
    private static final String COUNTER = "/c/tree/x/counter";

    private static final AtomicInteger holders = new AtomicInteger();
    private static volatile boolean contending = true;
    private static String hosts;

    public static void main(String[] arguments) {
        hosts = arguments[0];
        try {
            check(connect(), connect());
        } catch (Exception | AssertionError failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private static void check(CuratorFramework a, CuratorFramework b) throws Exception {
        System.out.println("a held lock is refused");
        var wanted = new InterProcessMutex(b, "/c/held");
        new InterProcessMutex(a, "/c/held").acquire();
        require(!wanted.acquire(300, MILLISECONDS), "two clients hold the lock");

        System.out.println("a cache sees a new grandchild");
        var cache = CuratorCache.build(b, "/c/tree");
        var initialized = new AtomicInteger();
        cache.listenable().addListener(
            CuratorCacheListener.builder().forInitialized(initialized::incrementAndGet).build());
        cache.start();
        waitFor(() -> initialized.get() > 0);
        a.create().creatingParentsIfNeeded().forPath(COUNTER, "0".getBytes());
        waitFor(() -> cache.get(COUNTER).isPresent());

        System.out.println("one of two candidates is elected");
        var first = new LeaderLatch(a, "/c/leader", "first");
        var second = new LeaderLatch(b, "/c/leader", "second");
        first.start();
        waitFor(first::hasLeadership);
        second.start();
        require(!second.await(300, MILLISECONDS), "there are two leaders");

        System.out.println("contenders hold a lock one at a time, and lose no increment");
        int increments = contend();
        a.sync().forPath(COUNTER);
        int counted = number(a.getData().forPath(COUNTER));
        require(counted == increments, counted + " of " + increments + " increments are stored");

        System.out.println("the cache has the last value");
        waitFor(() -> number(cache.get(COUNTER).orElseThrow().getData()) == increments);

        System.out.println("the first lock is still held, and there is one leader");
        require(!wanted.acquire(300, MILLISECONDS), "the holder has lost its lock");
        waitFor(() -> first.hasLeadership() != second.hasLeadership());

        System.out.println("the end of a session frees its lock");
        a.close();
        require(wanted.acquire(PATIENCE_SECONDS, SECONDS), "the lock is still held");

        System.out.println("the remaining candidate leads");
        waitFor(second::hasLeadership);
    }

    /** Returns how often the contenders have incremented the counter. */
    private static int contend() throws Exception {
        var pool = Executors.newCachedThreadPool();
        var contenders = new ArrayList<Future<Integer>>();
        for (int i = 0; i < CONTENDERS; i++) {
            CuratorFramework client = connect();
            contenders.add(pool.submit(() -> increment(client)));
        }
        System.out.println("contending");
        System.in.readAllBytes();
        contending = false;
        int increments = 0;
        for (Future<Integer> contender : contenders) {
            increments += contender.get();
        }
        return increments;
    }

    /** Only the lock protects the counter: the write has no condition. */
    private static int increment(CuratorFramework client) throws Exception {
        var lock = new InterProcessMutex(client, "/c/contended");
        int increments = 0;
        do {
            require(lock.acquire(PATIENCE_SECONDS, SECONDS), "the lock is stuck");
            require(holders.incrementAndGet() == 1, "two clients hold the lock");
            int next = number(client.getData().forPath(COUNTER)) + 1;
            client.setData().forPath(COUNTER, Integer.toString(next).getBytes());
            increments++;
            holders.decrementAndGet();
            lock.release();
        } while (contending);
        return increments;
    }

    private static CuratorFramework connect() throws InterruptedException {
        var retry = new RetryUntilElapsed(1000 * PATIENCE_SECONDS, 100);
        CuratorFramework client = CuratorFrameworkFactory.newClient(hosts, retry);
        client.start();
        require(client.blockUntilConnected(PATIENCE_SECONDS, SECONDS), "no connection");
        return client;
    }

    private static int number(byte[] data) {
        return Integer.parseInt(new String(data));
    }

    private static void waitFor(Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + SECONDS.toNanos(PATIENCE_SECONDS);
        while (!condition.call()) {
            require(System.nanoTime() < deadline, "timed out");
            Thread.sleep(20);
        }
    }

    private static void require(boolean condition, String otherwise) {
        if (!condition) {
            throw new AssertionError(otherwise);
        }
    }
}

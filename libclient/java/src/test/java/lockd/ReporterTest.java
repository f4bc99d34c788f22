// SPDX-License-Identifier: Apache-2.0

package lockd;

import static org.junit.Assert.assertEquals;

import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import org.junit.Test;

/** Needs a JVM of its own, in which no future has run a callback yet. */
public class ReporterTest {
  private static Object[] ballast;
  private static boolean told;

  @Test(timeout = 120_000)
  public void theFirstCallbackRunsInFullHeap() throws Exception {
    Process jvm = new ProcessBuilder(
        Path.of(System.getProperty("java.home"), "bin", "java").toString(), "-XX:+UseSerialGC",
        "-Xmx8m", "-cp", System.getProperty("java.class.path"), ReporterTest.class.getName())
        .redirectErrorStream(true).start();
    assertEquals("true", new String(jvm.getInputStream().readAllBytes()).strip());
  }

  /** Prints whether the callback has run. */
  public static void main(String[] arguments) {
    Reporter.rehearse();
    CompletableFuture<Object> lost = new CompletableFuture<>();
    lost.thenRun(() -> told = true);
    try {
      fillHeap();
      lost.complete(arguments);
    } finally {
      ballast = null;
      System.out.println(told);
    }
  }

  private static void fillHeap() {
    for (int i = 0; i < 4; i++) {
      try {
        while (true) {
          ballast = new Object[] {ballast};
        }
      } catch (OutOfMemoryError expected) {
        // The next collection may find a little more.
      }
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

/** The names of nodes. */
final class Names {
  private Names() {}

  /** Expands a short name such as "conf/port" to "/ls/local/conf/port". */
  static String full(String name) {
    String path = name.endsWith("/") ? name.substring(0, name.length() - 1) : name;
    return path.startsWith("/") ? path : path.isEmpty() ? "/ls/local" : "/ls/local/" + path;
  }

  /** The top-level name, which decides the cell in a group; empty for the root. */
  static String top(String name) {
    int start = name.indexOf('/', "/ls/".length()) + 1;
    int end = name.indexOf('/', start);
    return start == 0 ? "" : name.substring(start, end < 0 ? name.length() : end);
  }

  /** The name in a sequencer, NAME:MODE:TOKEN. */
  static String lockOf(String sequencer) {
    int colon = sequencer.lastIndexOf(':', sequencer.lastIndexOf(':') - 1);
    return colon < 0 ? sequencer : sequencer.substring(0, colon);
  }
}

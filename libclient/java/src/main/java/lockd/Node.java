// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonObject;
import java.nio.charset.StandardCharsets;
import java.time.Instant;

/**
 * A file or directory at one revision.
 *
 * @param content is empty unless the node was read
 * @param instance is higher each time the name is created again
 * @param generation counts the writes, from 1
 * @param revision the cell's revision at the last change
 */
public record Node(byte[] content, boolean isDirectory, long instance, long generation,
    long revision, long size, Instant modified) {

  /** The content, decoded as UTF-8. */
  public String text() {
    return new String(content, StandardCharsets.UTF_8);
  }

  static Node of(JsonObject result) {
    JsonObject stat = Json.object(result, "stat");
    byte[] content = Json.content(result);
    return new Node(content != null ? content : new byte[0],
        Json.text(stat, "kind").equals("directory"), Json.number(stat, "instance"),
        Json.number(stat, "generation"), Json.number(stat, "revision"), Json.number(stat, "size"),
        Instant.ofEpochMilli(Json.number(stat, "modified_ms")));
  }
}

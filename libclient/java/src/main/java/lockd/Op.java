// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;

/** An operation in a transaction. */
public final class Op {
  final JsonObject params;

  private Op(JsonObject params, WriteOption... options) {
    this.params = params;
    for (WriteOption option : options) {
      JsonElement earlier = params.get(option.parameter);
      Json.set(params, option.parameter, option.value);
      if (option.parameter.startsWith("if_") && earlier != null
          && !earlier.equals(params.get(option.parameter))) {
        throw LockdException.invalid("a write takes one ifHeld and one ifGeneration; for more "
            + "conditions, use a transaction");
      }
    }
  }

  public static Op get(String name) {
    return new Op(Json.of("op", "get", "name", Names.full(name)));
  }

  /** Like LockdClient.put(). */
  public static Op put(String name, byte[] content, WriteOption... options) {
    return new Op(
        Json.of("op", "put", "name", Names.full(name), "content_base64", content, "parents", true),
        options);
  }

  public static Op delete(String name, WriteOption... options) {
    return new Op(Json.of("op", "delete", "name", Names.full(name)), options);
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;

/** Builds and reads the protocol's objects. A missing member reads as empty, 0 or false. */
final class Json {
  private Json() {}

  /** Takes names and values in turn. Bytes become base64. */
  static JsonObject of(Object... members) {
    JsonObject object = new JsonObject();
    for (int i = 0; i < members.length; i += 2) {
      set(object, (String) members[i], members[i + 1]);
    }
    return object;
  }

  static void set(JsonObject object, String name, Object value) {
    if (value instanceof String text) {
      object.addProperty(name, checked(text));
    } else if (value instanceof Number number) {
      object.addProperty(name, number);
    } else if (value instanceof Boolean flag) {
      object.addProperty(name, flag);
    } else if (value instanceof byte[] bytes) {
      object.addProperty(name, Base64.getEncoder().encodeToString(bytes));
    } else if (value instanceof JsonElement element) {
      object.add(name, element);
    } else {
      throw new NullPointerException(name);
    }
  }

  static JsonArray array(JsonElement element) {
    JsonArray array = new JsonArray();
    array.add(element);
    return array;
  }

  /** Refuses text that UTF-8 would alter, or that makes a request unreadable for the cell. */
  private static String checked(String text) {
    for (int at = 0, point; at < text.length(); at += Character.charCount(point)) {
      point = text.codePointAt(at);
      if (point == 0 || point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) {
        throw LockdException.invalid("a name must be valid Unicode without a zero character");
      }
    }
    return text;
  }

  /** Roughly the size of the element's text. */
  static long size(JsonElement element) {
    if (element.isJsonPrimitive()) {
      return element.getAsString().length() + 16; // With its member's name.
    }
    long size = 0;
    for (JsonElement part : element instanceof JsonArray array ? array
        : element.getAsJsonObject().asMap().values()) {
      size += size(part);
    }
    return size;
  }

  static String text(JsonObject object, String name) {
    return object.has(name) ? object.get(name).getAsString() : "";
  }

  static long number(JsonObject object, String name) {
    return object.has(name) ? object.get(name).getAsLong() : 0;
  }

  static boolean flag(JsonObject object, String name) {
    return object.has(name) && object.get(name).getAsBoolean();
  }

  static JsonObject object(JsonObject object, String name) {
    return object.has(name) ? object.getAsJsonObject(name) : new JsonObject();
  }

  static List<JsonObject> objects(JsonObject object, String name) {
    List<JsonObject> list = new ArrayList<>();
    if (object.has(name)) {
      object.getAsJsonArray(name).forEach(element -> list.add(element.getAsJsonObject()));
    }
    return list;
  }

  /** Returns null if the object has no content. */
  static byte[] content(JsonObject object) {
    if (object.has("content_base64")) {
      return Base64.getDecoder().decode(text(object, "content_base64"));
    }
    return object.has("content") ? text(object, "content").getBytes(StandardCharsets.UTF_8) : null;
  }
}

// SPDX-License-Identifier: Apache-2.0

package lockd;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import java.util.List;
import java.util.Optional;

/**
 * If all conditions hold, the cell atomically executes the operations of {@link #then}, and
 * otherwise those of {@link #otherwise}. If an operation fails, the transaction changes nothing.
 */
public final class Transaction {
  /**
   * The outcome of a transaction.
   *
   * @param succeeded whether all conditions held
   * @param results one for each executed operation; empty for a deletion and for a missing file
   */
  public record Result(boolean succeeded, List<Optional<Node>> results) {}

  private final LockdClient client;
  private final JsonObject lists = new JsonObject();

  Transaction(LockdClient client) {
    this.client = client;
  }

  /** Holds if the node exists, or with false if it is missing. */
  public Transaction ifExists(String name, boolean exists) {
    return add("if", Json.of("name", Names.full(name), "exists", exists));
  }

  /** Holds if the file has this generation, or with 0 if it is missing. */
  public Transaction ifGeneration(String name, long generation) {
    return add("if", Json.of("name", Names.full(name), "generation", generation));
  }

  public Transaction ifContent(String name, byte[] content) {
    return add("if", Json.of("name", Names.full(name), "content_base64", content));
  }

  /** Holds if the node's lock is held or in a lock-delay, or with false if it is neither. */
  public Transaction ifLocked(String name, boolean locked) {
    return add("if", Json.of("name", Names.full(name), "locked", locked));
  }

  /** Holds if the lock with this sequencer is still held. */
  public Transaction ifHeld(String sequencer) {
    return add("if", Json.of("held", sequencer));
  }

  /** Adds operations for the case that all conditions hold. */
  public Transaction then(Op... operations) {
    List.of(operations).forEach(operation -> add("then", operation.params));
    return this;
  }

  /** Adds operations for the case that a condition fails. */
  public Transaction otherwise(Op... operations) {
    List.of(operations).forEach(operation -> add("else", operation.params));
    return this;
  }

  /** Executes the transaction. */
  public Result commit() throws InterruptedException {
    List<JsonObject> first = Json.objects(lists, lists.has("then") ? "then" : "else");
    if (first.isEmpty()) {
      throw LockdException.invalid("a transaction needs at least one operation");
    }
    JsonObject reply = client.write("node.txn", Json.text(first.get(0), "name"), lists.deepCopy());
    return new Result(Json.flag(reply, "succeeded"), Json.objects(reply, "results").stream()
        .map(each -> Optional.of(each).filter(result -> result.has("stat")).map(Node::of))
        .toList());
  }

  private Transaction add(String list, JsonObject element) {
    if (!lists.has(list)) {
      lists.add(list, new JsonArray());
    }
    lists.getAsJsonArray(list).add(element);
    return this;
  }
}

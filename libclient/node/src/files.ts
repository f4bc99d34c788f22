// SPDX-License-Identifier: Apache-2.0

import { invalid } from "./errors";
import type { Params } from "./link";
import type { Held } from "./lock";
import { checkDuration, checkOptions } from "./misuse";
import { checkNumber, checkText, fullName } from "./names";

/** A string is stored as UTF-8. */
export type Content = string | Uint8Array;

/** A held lock, or its sequencer. */
export type Guard = Held | string;

export interface Stat {
  readonly kind: "file" | "directory";
  /** Is higher each time the name is created again. */
  readonly instance: number;
  /** Counts the writes, from 1. */
  readonly generation: number;
  /** The cell's revision at the last change. */
  readonly revision: number;
  readonly size: number;
  readonly modified: Date;
}

export interface File {
  readonly content: Uint8Array;
  /** The content, decoded as UTF-8. */
  readonly text: string;
  readonly stat: Stat;
}

export interface CallOptions {
  signal?: AbortSignal;
  /** Replaces the client's timeout. */
  timeoutMs?: number;
}

export interface DeleteOptions {
  /** Fail with `conflict` unless the file has this generation. */
  ifGeneration?: number;
  /** Fail with `not_held` unless this lock is still held when the cell executes the write. */
  guard?: Guard;
}

/** With `ifGeneration` 0, the file must not exist yet, or else the error is `exists`. */
export interface PutOptions extends DeleteOptions {
  /** Delete the file when it hasn't been written for this long. */
  ttlMs?: number;
}

export type Condition =
  | { name: string; exists: boolean }
  | { name: string; generation: number }
  | { name: string; content: Content }
  | { name: string; locked: boolean }
  | { held: Guard };

export type Operation =
  | ({ put: string; content: Content } & PutOptions)
  | ({ delete: string } & DeleteOptions)
  | { get: string };

/** If all conditions hold, the cell atomically executes `then`, and otherwise `else`. */
export interface Transaction {
  if?: readonly Condition[];
  then?: readonly Operation[];
  else?: readonly Operation[];
}

export interface TransactionResult {
  /** Whether the conditions held. */
  readonly succeeded: boolean;
  /** One for each executed operation.  A `put` has only `stat`; a missing file has nothing. */
  readonly results: readonly Partial<File>[];
}

/** @internal */
export interface WireContent {
  readonly content?: string;
  readonly content_base64?: string;
}

/** @internal */
export interface WireFile extends WireContent {
  readonly stat: Omit<Stat, "modified"> & { readonly modified_ms: number };
}

/** @internal */
export interface Page {
  /** A node that the client may not read has no `stat`. */
  readonly entries: readonly { readonly name: string; readonly stat?: WireFile["stat"] }[];
  readonly more: boolean;
  readonly group_epoch?: number;
}

/** @internal */
export function decodeContent(wire: WireContent): Pick<File, "content" | "text"> | undefined {
  const encoded = wire.content ?? wire.content_base64;
  if (encoded === undefined) {
    return undefined;
  }
  const content = Buffer.from(encoded, wire.content === undefined ? "base64" : "utf8");
  return { content, text: wire.content ?? content.toString() };
}

/** @internal */
export function decodeFile(wire: WireFile): File {
  const { kind, instance, generation, revision, size, modified_ms } = wire.stat;
  const stat = { kind, instance, generation, revision, size, modified: new Date(modified_ms) };
  return { content: new Uint8Array(), text: "", ...decodeContent(wire), stat };
}

/** @internal */
export function encodeContent(content: Content): string {
  if (typeof content !== "string" && !(content instanceof Uint8Array)) {
    throw invalid("content must be a string or a Uint8Array");
  }
  return Buffer.from(content).toString("base64");
}

/** @internal */
export function sequencerOf(guard: Guard): string {
  const sequencer: unknown = typeof guard === "string" ? guard : (guard as Held | null)?.sequencer;
  if (typeof sequencer !== "string") {
    throw invalid("a guard must be a held lock or its sequencer; is an `await` missing?");
  }
  return checkText("a sequencer", sequencer);
}

/** @internal */
export function encodeCondition(condition: Condition): Params {
  // JSON would drop an undefined test.  The cell refuses all other flaws, so pass on every member.
  if (Object.values(condition).includes(undefined)) {
    throw invalid("a member of a condition is undefined");
  }
  return {
    ...condition,
    ...("name" in condition && { name: fullName(condition.name) }),
    ...("generation" in condition &&
      { generation: checkNumber("a generation", condition.generation) }),
    ...("held" in condition && { held: sequencerOf(condition.held) }),
    ...("content" in condition &&
      { content: undefined, content_base64: encodeContent(condition.content) }),
  };
}

/** @internal */
export interface WireOperation extends Params {
  op: string;
  name: string;
  if_held?: string;
}

/** @internal */
export function encodeOperation(operation: Operation): WireOperation {
  const what = "an operation of a transaction";
  if (["get", "delete", "put"].filter((kind) => kind in Object(operation)).length !== 1) {
    throw invalid(`${what} has exactly one of get, put and delete`);
  }
  if ("get" in operation) {
    checkOptions(what, operation, ["get"]);
    return { op: "get", name: fullName(operation.get) };
  }
  return "delete" in operation ? encodeDelete(what, operation.delete, operation, ["delete"])
    : encodePut(what, operation.put, operation.content, operation, ["put", "content"]);
}

/**
 * `what` is the call, and `others` are its further options.
 *
 * @internal
 */
export function encodeDelete(what: string, name: string, options: DeleteOptions,
  others: readonly string[]): WireOperation {
  const own = ["guard", "ifGeneration"];
  checkOptions(what, options, [...own, ...others], own,
    others.includes("ttlMs") ? ["delay"] : ["lifetime", "delay"]);
  const { guard, ifGeneration } = options;
  return {
    op: "delete",
    name: fullName(name),
    if_generation: checkNumber("ifGeneration", ifGeneration),
    if_held: guard === undefined ? undefined : sequencerOf(guard),
  };
}

/** @internal */
export function encodePut(what: string, name: string, content: Content, options: PutOptions,
  others: readonly string[]): WireOperation {
  const conditions = encodeDelete(what, name, options, ["ttlMs", ...others]);
  checkDuration(what, options, "ttlMs");
  const ttlMs = checkNumber("ttlMs", options.ttlMs);
  return {
    ...conditions,
    op: "put",
    content_base64: encodeContent(content),
    parents: true,
    ttl_ms: ttlMs && Math.ceil(ttlMs),
  };
}

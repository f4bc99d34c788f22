// SPDX-License-Identifier: Apache-2.0

import { inspect, types } from "node:util";
import { invalid } from "./errors";

/** A call that has no use for the options of a topic can safely ignore them. */
type Topic = "conditions" | "lifetime" | "timeout" | "delay" | "other";

/** A call that has the first of these options that it knows doesn't lack the topic's safeguard. */
const COVERED_BY: Partial<Record<Topic, readonly string[]>> = {
  lifetime: ["leaseMs"],
  timeout: ["timeoutMs", "signal"],
};

/**
 * What an option may mean, in this package or in another library, if ignoring it would be unsafe:
 * the usual spellings without case, punctuation and unit, and this package's own spelling.
 */
const MEANINGS: readonly (readonly [topic: Topic, spellings: string, advice: string])[] = [
  ["conditions", "guard held ifheld iflock lock sequencer token fence fencingtoken",
    "a write takes { guard }, and a transaction { if: [{ held }] }"],
  ["conditions", "ifgeneration generation version ifversion revision ifrevision ifmatch cas nx xx",
    "a write takes { ifGeneration }, and a transaction { if: [{ name, generation }] }"],
  ["conditions", "if when condition conditions compare ifexists ifnotexists ifabsent ifinstance " +
    "exists", "conditions belong in the `if` of a transaction"],
  ["conditions", "then else success failure otherwise", "a transaction is { if, then, else }"],
  ["timeout", "timeout deadline wait waittime maxwait acquiretimeout blocking signal abortsignal",
    "a call takes { timeoutMs } or { signal }, but watch() and observe() only the latter"],
  ["lifetime", "ttl timetolive expire expires expiresin expiry expiration ex px lease leasetime " +
    "duration", "put() takes { ttlMs }, and connect() takes { leaseMs }"],
  ["lifetime", "ephemeral", "lock() takes { ephemeral }, and register() creates an ephemeral file"],
  ["other", "options opts", "pass the options themselves"],
  ["delay", "lockdelay", "lock() takes { lockDelayMs }"],
];

/** These words have their meaning also as part of a longer name, as in `waitTimeoutMs`. */
const TELLING = /^(guard(?=ed$|$)|generation$|sequencer$|timeout$|ttl$)/;

const warned = new Set<string>();
const WARNINGS_MAX = 100;
const SEARCHED_MAX = 10_000; // A warning isn't worth a longer search of a large result.

function stem(key: string): string {
  return key.replace(/(?:_ms|Ms|MS|_?(?:[Mm]illis|[Ss]econds|[Ss]ecs?))$/, "")
    .replace(/[-_]/g, "").toLowerCase();
}

/** Whether one wrong, missing, added or swapped letter turns a long enough word into the other. */
function resembles(a: string, b: string): boolean {
  let at = 0;
  while (at < a.length && a[at] === b[at]) {
    at++;
  }
  const rest = (word: string, skipped: number): string => word.slice(at + skipped);
  const isSwap = a[at] === b[at + 1] && a[at + 1] === b[at] && rest(a, 2) === rest(b, 2);
  return a === b || isSwap || (b.length >= 5 &&
    (rest(a, 1) === rest(b, 1) || rest(a, 1) === rest(b, 0) || rest(a, 0) === rest(b, 1)));
}

function checkUnknown(what: string, key: string, known: readonly string[],
  isHarmless: (topic: Topic) => boolean): void {
  const word = stem(key);
  const meant = known.find((option) =>
    resembles(word, stem(option)) || resembles(key.toLowerCase(), option.toLowerCase()));
  const parts = key.split(/[-_]|(?<=[a-z])(?=[A-Z])/)
    .map((part) => TELLING.exec(part.toLowerCase())?.[0]);
  const means = (spelling: string): boolean => parts.includes(spelling) ||
    spelling === word || (spelling.length > 5 && resembles(word, spelling));
  const advice = meant !== undefined ? `did you mean ${meant}?`
    : MEANINGS.find(([topic, spellings]) =>
      !isHarmless(topic) && spellings.split(" ").some(means))?.[2];
  const message = `${what} has no option ${JSON.stringify(key)}`;
  if (advice !== undefined) {
    throw invalid(`${message}; ${advice}`);
  }
  warnOnce(`${message}, and ignores it`);
}

function warnOnce(message: string): void {
  if (!warned.has(message) && warned.size < WARNINGS_MAX) {
    warned.add(message);
    process.emitWarning(message, "LockdWarning");
  }
}

/** Whether it is an object that a program may pass in place of the options by mistake. */
function isSomethingElse(value: object): boolean {
  return Symbol.iterator in value || value instanceof Promise || value instanceof AbortSignal ||
    value instanceof Date || ("sequencer" in value && "release" in value);
}

/**
 * Refuses options whose mistake could leave a call without its guard, condition, timeout or TTL,
 * and warns once of other unknown ones.  Those in `required` must have a value if they are present.
 * Programs share one object between calls, so the topics in `harmless` cause only the warning.
 */
export function checkOptions(what: string, options: unknown, known: readonly string[],
  required: readonly string[] = [], harmless: readonly Topic[] = ["delay"]): void {
  if (typeof options !== "object" || options === null ||
      (options.constructor !== Object && isSomethingElse(options))) {
    throw invalid(`the options of ${what} must be an object with some of ${known.join(", ")}`);
  }
  const isHarmless = (topic: Topic): boolean => {
    const cover = COVERED_BY[topic]?.find((key) => known.includes(key));
    return harmless.includes(topic) ||
      (cover !== undefined && (options as Record<string, unknown>)[cover] !== undefined);
  };
  for (const key in options) {
    if (!known.includes(key)) {
      checkUnknown(what, key, known, isHarmless);
    }
  }
  for (const key of required) {
    if (key in options && ((options as Record<string, unknown>)[key] ?? "") === "") {
      throw invalid(`the option ${key} of ${what} has no value; omit it if you want none`);
    }
  }
}

/**
 * Refuses a duration that is null or empty.  One that is undefined causes only a warning, because
 * functions pass their own optional arguments on in that way.
 */
export function checkDuration(what: string, options: object, key: string): void {
  const value = (options as Record<string, unknown>)[key];
  const message = `the option ${key} of ${what} has no value; omit it if you want none`;
  if (value === null || value === "") {
    throw invalid(message);
  } else if (value === undefined && key in options) {
    warnOnce(message);
  }
}

/** JavaScript would ignore a second object of options. */
export function checkNoMore(more: readonly unknown[]): void {
  if (more.some((argument) => argument !== undefined)) {
    throw invalid("too many arguments; put all options into one object");
  }
}

/** Returns the options of a call whose only other argument is a name, which map() may supply. */
export function optionsOf<T extends object>(options: T, more: readonly unknown[]): Partial<T> {
  if (typeof options === "number" && more.length === 1 && Array.isArray(more[0])) {
    return {};
  }
  checkNoMore(more);
  return options;
}

/** A read has a timeout anyway and needs no guard, so other values than options are harmless. */
export function checkRead(options: unknown, known: readonly string[]): void {
  if (typeof options === "number" || (typeof options === "object" && options !== null &&
      "sequencer" in options && "release" in options)) {
    warnOnce(`a read ignores its second argument, unless that has some of ${known.join(", ")}`);
  } else {
    checkOptions("a read", options, known, [], ["conditions", "lifetime", "delay"]);
  }
}

function isGenerator(value: object): boolean {
  return (value as { [Symbol.toStringTag]?: unknown })[Symbol.toStringTag] !== undefined &&
    /Generator(Function)?\]$/.test(Object.prototype.toString.call(value));
}

const GENERATOR = "a generator would run after the lock's release; consume it within the work";

/** Call before the wait for the lock. */
export function checkWork(work: unknown): void {
  if (typeof work !== "function") {
    throw invalid("the work must be a function, and the options come after it");
  }
  if (isGenerator(work)) {
    throw invalid(GENERATOR);
  }
}

function partsOf(value: object): Iterable<unknown> {
  return Array.isArray(value) ? Object.values(value) // This skips the holes of a sparse array.
    : types.isSet(value) ? value : types.isMap(value) ? [...value.keys(), ...value.values()] : [];
}

/** The wait for a promise has handled its rejection, so Node no longer reports that. */
function warnOfRejection(reason: unknown): void {
  warnOnce(`a promise that work under a lock has returned was rejected: ${
    types.isNativeError(reason) ? reason.message : inspect(reason)}`);
}

/** Calls no getter or proxy, which might have effects. */
function membersOf(value: object): unknown[] {
  return !types.isProxy(value) && Object.getPrototypeOf(value) === Object.prototype
    ? Object.keys(value).slice(0, SEARCHED_MAX)
      .map((key): unknown => Object.getOwnPropertyDescriptor(value, key)?.value)
    : [];
}

/**
 * Warns of pending promises in plain objects, maps, sets and iterators.  To wait could block a
 * correct program: `{ promise }` is how JavaScript returns a promise that mustn't be awaited, and
 * `() => jobs.set(id, job)` returns all jobs.
 */
function warnOfPending(awaited: ReadonlySet<object>): void {
  const parts = new Set(awaited);
  let searched = 0;
  for (const part of parts) {
    const isIterator = types.isMapIterator(part) || types.isSetIterator(part);
    // inspect() neither consumes an iterator nor handles a rejection.
    if ((isIterator || (types.isPromise(part) && !awaited.has(part))) &&
        inspect(part, { depth: isIterator ? 2 : 0, maxStringLength: 0 }).includes("<pending>")) {
      warnOnce(`work under a lock has returned a pending promise in an ${isIterator ? "iterator"
        : "object, map or set"}, which continues without the lock; await it first`);
    }
    for (const inner of [membersOf(part), partsOf(part)]) {
      for (const value of inner) {
        if (++searched > SEARCHED_MAX) {
          return;
        } else if (typeof value === "object" && value !== null) {
          parts.add(value);
        }
      }
    }
  }
}

/**
 * Waits for the promises that the work has returned, at any depth of arrays and promises.
 * Refuses generators, and warns of work for which it can't wait.
 */
export async function finish(result: object): Promise<void> {
  const parts = new Set<object>();
  const search = async (value: unknown): Promise<void> => {
    const pending = [];
    for (const found = [value]; found.length > 0;) {
      const part = found.pop();
      if (typeof part !== "object" || part === null || parts.has(part) ||
          (parts.size > SEARCHED_MAX && Object.getPrototypeOf(part) === Object.prototype)) {
        continue;
      }
      parts.add(part);
      if (types.isPromise(part)) {
        pending.push(part.then(search, warnOfRejection));
      }
      for (const inner of partsOf(part)) {
        if (Array.isArray(part) || !(types.isPromise(inner) || Array.isArray(inner))) {
          found.push(inner);
        }
      }
    }
    await Promise.all(pending);
  };
  await search(result);
  if ([...parts].some(isGenerator)) {
    throw invalid(GENERATOR);
  }
  // It may have settled already.  If it is a database's query, then() would run it a second time.
  if ([...parts].some((part) => !types.isPromise(part) &&
      "then" in part && typeof part.then === "function")) {
    warnOnce("work under a lock has returned a thenable that isn't a native promise; " +
      "unless the work has awaited it, it continues without the lock");
  }
  warnOfPending(parts);
}

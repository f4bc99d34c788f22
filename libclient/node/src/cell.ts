// SPDX-License-Identifier: Apache-2.0

import { sizeOf } from "./bulk";
import { Call } from "./call";
import { Engine } from "./engine";
import { hasCode, ignore, invalid, LockdError, unless } from "./errors";
import {
  type CallOptions, type Content, decodeFile, type DeleteOptions, encodeCondition, encodeContent,
  encodeDelete, encodeOperation, encodePut, type File, type Guard, type Page, type PutOptions,
  sequencerOf, type Stat, type Transaction, type TransactionResult, type WireFile,
  type WireOperation,
} from "./files";
import { closable, type Usable } from "./iterator";
import type { Params } from "./link";
import { acquire, type Held, type LockOptions, REPLY_MS } from "./lock";
import { DirectoryCopy, type Mirror } from "./mirror";
import { checkNoMore, checkOptions, checkRead, checkWork, finish, optionsOf } from "./misuse";
import { fullName, lockOf, topOf } from "./names";
import { checkTimeout, type Options, Settings } from "./options";
import { EphemeralFile, type Registration } from "./registration";
import { now, within } from "./time";
import { Subscription, type Watch, type WatchOptions } from "./watch";

const CALL_OPTIONS = ["signal", "timeoutMs"];

export type CampaignOptions = Omit<LockOptions, "shared" | "places">;

/** The leader of an election.  The file's content is the leader's value. */
export interface Leader extends File {
  /** The fencing token of the leader's term. */
  readonly token: number;
}

/** Connects to a cell, or to any cell of a group.  Fails after the timeout. */
export async function connect(options: Options = {}): Promise<Cell> {
  const engine = new Engine(new Settings(options));
  const deadline = now() + engine.settings.timeoutMs;
  let trouble = new LockdError("unavailable", "no replica has answered in time");
  while (now() < deadline && trouble.code === "unavailable") {
    try {
      await within(engine.home.connect(), deadline - now(), undefined, () => trouble);
      return new Cell(engine);
    } catch (error) {
      trouble = error as LockdError;
    }
  }
  await engine.close();
  throw trouble;
}

/**
 * A client.  It opens its sessions when it needs them, renews them, and replaces them after they
 * have expired.  Names are full, as in "/ls/prod/conf/port", or short, as in "conf/port".
 */
export class Cell {
  private closing: Promise<void> | undefined;

  /** @internal */
  constructor(private readonly engine: Engine) {}

  /** Releases all locks, so stop using them first.  Work under `withLock()` gets 3 s to stop. */
  close(): Promise<void> {
    return (this.closing ??= this.engine.close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Whether the client has a connection to a master, for a readiness probe.  The client notices a
   * broken connection at once, and a silent master within 9 s.
   */
  get connected(): boolean {
    return this.engine.isConnected();
  }

  /** Waits for the lock, and creates its file if necessary.  Locks aren't reentrant. */
  async lock(name: string, options: LockOptions = {}, ...more: never[]): Promise<Usable<Held>> {
    return acquire(this.engine, name, optionsOf(options, more));
  }

  /** Returns undefined if the lock isn't free, or doesn't become free within `timeoutMs`. */
  async tryLock(name: string, options: LockOptions = {}, ...more: never[]):
    Promise<Usable<Held> | undefined> {
    return unless(acquire(this.engine, name, optionsOf(options, more), 0), "locked", "lock_delay");
  }

  /**
   * Runs `work` under the lock.  If it returns an array of promises, the lock is held until they
   * have settled.  Throws `lock_lost` if the lock didn't last until the end.
   */
  async withLock<T>(name: string, work: (held: Held) => T | Promise<T>, options: LockOptions = {}):
    Promise<T> {
    checkWork(work);
    return this.use(await acquire(this.engine, name, options), work, options.lockDelayMs);
  }

  /** Whether a lock is still held under this sequencer, by any client. */
  async isHeld(guard: Guard, options: CallOptions = {}): Promise<boolean> {
    checkOptions("isHeld()", options, CALL_OPTIONS);
    const sequencer = sequencerOf(guard);
    const params = { sequencer };
    return (await this.call<{ valid: boolean }>("lock.check", lockOf(sequencer), params, options))
      .valid;
  }

  /** Waits until this client leads.  To change the value, `put()` it with the result as guard. */
  async campaign(name: string, value: Content, options: CampaignOptions = {}):
    Promise<Usable<Held>> {
    encodeContent(value); // Refuses a bad value before the wait.
    for (const began = now(); ;) {
      const held = await this.lock(name, options);
      const { signal, timeoutMs = Infinity } = options;
      const leftMs = Math.max(began + timeoutMs - now(), REPLY_MS);
      try {
        await this.put(name, value,
          { guard: held, signal, timeoutMs: Math.min(leftMs, this.engine.settings.timeoutMs) });
        held.check();
        return held;
      } catch (error) {
        const wasLost = !held.valid;
        held.release().catch(ignore);
        options.signal?.throwIfAborted();
        if (options.timeoutMs !== undefined ||
            !(wasLost || hasCode(error, "unavailable", "unknown_outcome"))) {
          throw error;
        }
      }
    }
  }

  /** Runs `work` as the leader, and then resigns. */
  async withLeadership<T>(name: string, value: Content, work: (held: Held) => T | Promise<T>,
    options: CampaignOptions = {}): Promise<T> {
    checkWork(work);
    return this.use(await this.campaign(name, value, options), work, options.lockDelayMs);
  }

  async leader(name: string, options: CallOptions = {}): Promise<Leader | undefined> {
    const wire = await unless(
      this.read<WireFile & { leader?: number }>("node.get", name, options, { leader: true }),
      "no_node");
    return wire?.leader === undefined ? undefined : { ...decodeFile(wire), token: wire.leader };
  }

  /** Yields the current leader, and then each change.  It may skip a very short term. */
  observe(name: string, options: { signal?: AbortSignal } = {}):
    AsyncGenerator<Leader | undefined> {
    const left = new AbortController();
    return closable(this.leaders(name, options, left), () => left.abort());
  }

  /**
   * Creates an ephemeral file and its directories, or takes over an ephemeral file that exists.  A
   * client can register a name only once at a time.  The options limit only this call.
   */
  async register(name: string, content: Content, options: CallOptions = {}): Promise<Registration> {
    checkOptions("register()", options, CALL_OPTIONS);
    const file = new EphemeralFile(this.engine, fullName(name), encodeContent(content));
    await file.start(this.timeoutOf(options), options.signal);
    return file;
  }

  /**
   * Returns once the copy of the directory is complete.  A missing directory counts as empty, and
   * files that the client may not read are left out.  The options limit only this call.
   */
  async mirror(name: string, options: CallOptions = {}): Promise<Mirror> {
    checkOptions("mirror()", options, CALL_OPTIONS);
    const copy = new DirectoryCopy(this.engine, fullName(name));
    await copy.start(this.timeoutOf(options), options.signal);
    return copy;
  }

  /** Returns once the watch is set.  To miss no change, read the files afterwards. */
  async watch(name: string, options: WatchOptions = {}): Promise<Usable<Watch>> {
    checkOptions("watch()", options, ["scope", "kinds", "content", "cursor", "signal"]);
    const watch = new Subscription(this.engine, name, options);
    await watch.add(this.engine.settings.timeoutMs);
    return watch;
  }

  /** Returns undefined if the file is missing. */
  async get(name: string, options: CallOptions = {}): Promise<File | undefined> {
    const wire = await unless(this.read<WireFile>("node.get", name, options), "no_node");
    return wire && decodeFile(wire);
  }

  /** Returns undefined if the file or directory is missing. */
  async stat(name: string, options: CallOptions = {}): Promise<Stat | undefined> {
    const wire = await unless(this.read<WireFile>("node.stat", name, options), "no_node");
    return wire && decodeFile(wire).stat;
  }

  /** The names of a directory's children, in byte order. */
  async list(name: string, options: CallOptions = {}): Promise<string[]> {
    const names: string[] = [];
    for (;;) {
      const page = await this.read<Page>("node.list", name, options, { after: names.at(-1) });
      if (page.group_epoch !== undefined && topOf(fullName(name)) === "") {
        throw new LockdError("not_possible", "a group's root spans its cells; use `lockctl ls`");
      }
      names.push(...page.entries.map((entry) => entry.name));
      if (!page.more) {
        return names;
      }
    }
  }

  /** Writes a file, and creates it and its directories if necessary. */
  async put(name: string, content: Content, options: PutOptions & CallOptions = {},
    ...more: never[]): Promise<Stat> {
    checkNoMore(more);
    const operation = encodePut("put()", name, content, options, CALL_OPTIONS);
    return decodeFile(await this.write(operation, options)).stat;
  }

  /** Deletes a file or an empty directory.  Fails with `locked` while its lock is in use. */
  async delete(name: string, options: DeleteOptions & CallOptions = {}, ...more: never[]):
    Promise<void> {
    const own = optionsOf(options, more);
    await this.write(encodeDelete("delete()", name, own, CALL_OPTIONS), own);
  }

  async transact(transaction: Transaction, options: CallOptions = {}, ...more: never[]):
    Promise<TransactionResult> {
    checkNoMore(more);
    checkOptions("a transaction", transaction, ["if", "then", "else"], ["if"]);
    checkOptions("transact()", options, CALL_OPTIONS);
    const then = transaction.then?.map(encodeOperation);
    const otherwise = transaction.else?.map(encodeOperation);
    const first = then?.[0] ?? otherwise?.[0];
    if (first === undefined) {
      throw invalid("a transaction needs at least one operation");
    }
    const params = { if: transaction.if?.map(encodeCondition), then, else: otherwise };
    const { succeeded, results } = await this.call<{ succeeded: boolean; results: WireFile[] }>(
      "node.txn", first.name, params, options, "writes");
    const operations = (succeeded ? then : otherwise) ?? [];
    const decode = (wire: WireFile, at: number): Partial<File> =>
      !Object.hasOwn(wire, "stat") ? {}
        : operations[at]?.op === "get" ? decodeFile(wire) : { stat: decodeFile(wire).stat };
    return { succeeded, results: results.map(decode) };
  }

  /** `left` aborts when the program leaves the loop. */
  private async *leaders(name: string, options: { signal?: AbortSignal }, left: AbortController):
    AsyncGenerator<Leader | undefined> {
    checkOptions("observe()", options, ["signal"]);
    options.signal?.throwIfAborted();
    const { signal } = left;
    const watch = new Subscription(this.engine, name,
      { kinds: ["content", "lock", "delete"], signal });
    options.signal?.addEventListener("abort", () => left.abort(), { signal });
    try {
      await watch.add(Infinity);
      let reported: string | undefined;
      do {
        watch.queue.length = 0; // The read shows the effects of these events.
        const leader = await this.leader(name, { signal, timeoutMs: Infinity });
        const term = [leader?.token, leader?.stat.generation].join();
        if (term !== reported) {
          reported = term;
          yield leader;
        }
      } while (await watch.hasEvent());
    } catch (error) {
      if (!signal.aborted) {
        throw error;
      }
    } finally {
      left.abort();
    }
    options.signal?.throwIfAborted();
  }

  private async use<T>(held: Usable<Held>, work: (held: Held) => T | Promise<T>, delayMs = 0):
    Promise<T> {
    const running = (async (): Promise<T> => {
      const value = await work(held);
      if (typeof value === "object" && value !== null) {
        await finish(value);
      }
      return value;
    })();
    this.engine.works.set(running, delayMs);
    let result: T;
    try {
      result = await running.finally(() => this.engine.works.delete(running));
    } catch (error) {
      // Work that the lock's signal has aborted throws an error of its own, such as AbortError.
      const lost: unknown = held.valid ? undefined : held.signal.reason;
      await held.release().catch(ignore);
      throw hasCode(lost, "lock_lost") && error !== lost
        ? new LockdError(lost.code, lost.message, {}, error) : error;
    }
    await held[Symbol.asyncDispose]();
    return result;
  }

  private async write(wire: WireOperation, options: CallOptions): Promise<WireFile> {
    const { op, ...params } = wire;
    if (wire.if_held === undefined || topOf(lockOf(wire.if_held)) === topOf(wire.name)) {
      return this.call(`node.${op}`, wire.name, params, options, "writes");
    }
    // In a group, the guard may be in another cell.
    const { results } = await this.call<{ results: [WireFile] }>(
      "node.txn", wire.name, { then: [wire] }, options, "writes");
    return results[0];
  }

  private async read<T>(method: string, name: string, options: CallOptions, more: Params = {}):
    Promise<T> {
    checkRead(options, CALL_OPTIONS);
    const full = fullName(name);
    return this.call(method, full, { name: full, ...more }, options);
  }

  private call<T>(method: string, name: string, params: Params, options: CallOptions,
    session?: "writes"): Promise<T> {
    const size = session && sizeOf(params);
    return new Call<T>(this.engine, { method, name, params: () => params, session, size })
      .runWithin(this.timeoutOf(options), options.signal);
  }

  private timeoutOf(options: CallOptions): number {
    return checkTimeout(options.timeoutMs ?? this.engine.settings.timeoutMs);
  }
}

// SPDX-License-Identifier: Apache-2.0

import { Call } from "./call";
import { Engine } from "./engine";
import { hasCode, ignore, invalid, LockdError, messageOf, unless } from "./errors";
import {
  type CallOptions, type Content, decodeFile, type DeleteOptions, encodeCondition, encodeOperation,
  type File, type Guard, type Operation, type PutOptions, sequencerOf, type Stat, type Transaction,
  type TransactionResult, type WireFile,
} from "./files";
import type { Params } from "./link";
import { acquire, type Held, type LockOptions } from "./lock";
import { fullName, lockOf, topOf } from "./names";
import { checkTimeout, type Options, Settings } from "./options";
import { now, within } from "./time";
import { Subscription, type Watch, type WatchOptions } from "./watch";

export type CampaignOptions = Omit<LockOptions, "shared" | "places">;

/** The leader of an election.  The file's content is the leader's value. */
export interface Leader extends File {
  /** The fencing token of the leader's term. */
  readonly token: number;
}

interface Page {
  readonly entries: readonly { readonly name: string }[];
  readonly more: boolean;
  readonly group_epoch?: number;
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

  /** Releases all locks, so stop using them first. */
  close(): Promise<void> {
    return (this.closing ??= this.engine.close());
  }

  /** Waits for the lock, and creates its file if necessary.  Locks aren't reentrant. */
  lock(name: string, options: LockOptions = {}): Promise<Held> {
    return acquire(this.engine, name, options);
  }

  /** Returns undefined if the lock isn't free, or doesn't become free within `timeoutMs`. */
  tryLock(name: string, options: LockOptions = {}): Promise<Held | undefined> {
    const timeoutMs = options.timeoutMs ?? 0;
    return unless(this.lock(name, { ...options, timeoutMs }), "locked", "lock_delay");
  }

  /** Runs `work` under the lock.  Throws `lock_lost` if the lock didn't last until its end. */
  async withLock<T>(name: string, work: (held: Held) => T | Promise<T>, options: LockOptions = {}):
    Promise<T> {
    return this.use(await this.lock(name, options), work);
  }

  /** Whether a lock is still held under this sequencer, by any client. */
  async isHeld(guard: Guard, options: CallOptions = {}): Promise<boolean> {
    const sequencer = sequencerOf(guard);
    const params = { sequencer };
    return (await this.call<{ valid: boolean }>("lock.check", lockOf(sequencer), params, options))
      .valid;
  }

  /** Waits until this client leads.  To change the value, `put()` it with the result as guard. */
  async campaign(name: string, value: Content, options: CampaignOptions = {}): Promise<Held> {
    encodeOperation({ put: name, content: value }); // Refuses a bad value before the wait.
    for (;;) {
      const held = await this.lock(name, options);
      try {
        await this.put(name, value, { guard: held, signal: options.signal });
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
    return this.use(await this.campaign(name, value, options), work);
  }

  async leader(name: string, options: CallOptions = {}): Promise<Leader | undefined> {
    const wire = await unless(
      this.read<WireFile & { leader?: number }>("node.get", name, options, { leader: true }),
      "no_node");
    return wire?.leader === undefined ? undefined : { ...decodeFile(wire), token: wire.leader };
  }

  /** Yields the current leader, and then each change.  It may skip a very short term. */
  async *observe(name: string, options: { signal?: AbortSignal } = {}):
    AsyncGenerator<Leader | undefined> {
    const { signal } = options;
    const watch = new Subscription(this.engine, name,
      { kinds: ["content", "lock", "delete"], signal });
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
      } while ((await watch.events.next()).done !== true);
    } finally {
      watch.close();
    }
  }

  /** Returns once the watch is set.  To miss no change, read the files afterwards. */
  async watch(name: string, options: WatchOptions = {}): Promise<Watch> {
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
  async put(name: string, content: Content, options: PutOptions & CallOptions = {}): Promise<Stat> {
    return decodeFile(await this.write({ ...options, put: name, content }, options)).stat;
  }

  /** Deletes a file or an empty directory.  Fails with `locked` while its lock is in use. */
  async delete(name: string, options: DeleteOptions & CallOptions = {}): Promise<void> {
    await this.write({ ...options, delete: name }, options);
  }

  async transact(transaction: Transaction, options: CallOptions = {}): Promise<TransactionResult> {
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

  private async use<T>(held: Held, work: (held: Held) => T | Promise<T>): Promise<T> {
    let result: T;
    try {
      result = await work(held);
    } catch (error) {
      // Work that the lock's signal has aborted throws an error of its own, such as AbortError.
      const lost: unknown = held.valid ? undefined : held.signal.reason;
      await held.release().catch(ignore);
      throw hasCode(lost, "lock_lost") && error !== lost
        ? new LockdError(lost.code, lost.message, {}, error) : error;
    }
    await held.release().catch((error: unknown) => {
      if (!hasCode(error, "unavailable")) {
        throw error;
      }
      this.engine.settings.log(messageOf(error));
    });
    return result;
  }

  private async write(operation: Operation, options: CallOptions): Promise<WireFile> {
    const wire = encodeOperation(operation);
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
    const full = fullName(name);
    return this.call(method, full, { name: full, ...more }, options);
  }

  private call<T>(method: string, name: string, params: Params, options: CallOptions,
    session?: "writes"): Promise<T> {
    return new Call<T>(this.engine, { method, name, params: () => params, session })
      .runWithin(checkTimeout(options.timeoutMs ?? this.engine.settings.timeoutMs), options.signal);
  }
}

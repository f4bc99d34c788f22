// SPDX-License-Identifier: Apache-2.0

import type { Engine } from "./engine";
import { hasCode, ignore, LockdError, messageOf, unavailable } from "./errors";
import { decodeFile, type File, type Page, type WireFile } from "./files";
import { closable } from "./iterator";
import type { Link, Params } from "./link";
import { TIMED_OUT, within } from "./time";
import { Subscription } from "./watch";

const BATCH_READS = 64;
const BATCH_BYTES = 256 * 1024; // More would delay the replies to KeepAlives.
const REPEAT_MS = 100;

/** The files below a directory, by their names from there.  It never shows half a transaction. */
export type Snapshot = ReadonlyMap<string, Pick<File, "content" | "text">>;

/**
 * A copy of the files below a directory that stays current.  While the cell is out of reach, and
 * after `close()`, it keeps the last snapshot.
 *
 * A `for await` loop gets the newest snapshot, and then one after each change.  A slow loop skips
 * some, but never the newest.  Leaving the loop doesn't close the mirror.
 */
export interface Mirror extends AsyncIterable<Snapshot> {
  /** The newest snapshot.  Throws the reason if the mirror has failed, for example `denied`. */
  readonly files: Snapshot;
  close(): void;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Reads on the link of its watch, where an event arrives before any reply that shows its effect,
 * and no reply divides the events of one transaction.
 *
 * @internal
 */
export class DirectoryCopy implements Mirror {
  private readonly watch: Subscription;
  private newest: Snapshot = new Map();
  private failure: Error | undefined;
  private readonly waiters = new Set<() => void>();

  private readonly working = new Map<string, Pick<File, "content" | "text">>();
  private readonly readAt = new Map<string, number>(); // Earlier events are skipped.
  private readonly unread = new Map<string, number>(); // With their sizes.
  private revision = 0; // Of the last event.
  private mustList = true;
  private hasChanged = false;

  constructor(private readonly engine: Engine, private readonly name: string) {
    this.watch = new Subscription(engine, name,
      { scope: "subtree", kinds: ["content", "delete", "acl"], content: true });
  }

  async start(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    try {
      signal?.throwIfAborted();
      await within(this.settle(), timeoutMs, signal, (reason) => reason !== TIMED_OUT ? reason
        : new LockdError("unavailable", `${this.name} wasn't read in time`));
    } catch (error) {
      this.close();
      throw error;
    }
    void this.follow();
  }

  get files(): Snapshot {
    if (this.failure !== undefined) {
      throw this.failure;
    }
    return this.newest;
  }

  close(): void {
    this.watch.close();
    this.wakeAll();
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  [Symbol.asyncIterator](): AsyncGenerator<Snapshot> {
    const loop = { isLeft: false };
    return closable(this.snapshots(loop), () => {
      loop.isLeft = true;
      this.wakeAll();
    });
  }

  private async *snapshots(loop: { isLeft: boolean }): AsyncGenerator<Snapshot> {
    for (let seen; !loop.isLeft && (this.files !== seen || !this.watch.closed);) {
      if (this.files !== seen) {
        yield (seen = this.files);
      } else {
        await new Promise<void>((wake) => this.waiters.add(wake));
      }
    }
  }

  private wakeAll(): void {
    this.waiters.forEach((wake) => wake());
    this.waiters.clear();
  }

  private async follow(): Promise<void> {
    try {
      while (await this.watch.hasEvent()) {
        await this.settle();
      }
    } catch (error) {
      if (!hasCode(error, "closed")) {
        this.failure = error as Error;
        this.engine.settings.log(`the mirror of ${this.name} has ended: ${messageOf(error)}`);
      }
    }
    this.close();
  }

  /** Brings the copy to a state that the cell has had, and publishes it. */
  private async settle(): Promise<void> {
    for (;;) {
      const link = await this.watch.ensure();
      try {
        await this.catchUp(link);
        break;
      } catch (error) {
        if (!(error instanceof LockdError) || error.data.retry === "no") {
          throw error instanceof LockdError ? error.about(this.name) : error;
        }
        this.mustList = true; // The reads may be ahead of the events.
      }
      await this.engine.pause(REPEAT_MS);
    }
    if (this.hasChanged) {
      [this.newest, this.hasChanged] = [new Map(this.working), false];
      this.wakeAll();
    }
  }

  private async catchUp(link: Link | undefined): Promise<void> {
    const isComplete = (): boolean => !this.mustList && this.unread.size === 0;
    for (;;) {
      this.apply(link, Infinity);
      if (isComplete()) { // The reply follows all events of the last event's transaction.
        await this.ask(link, "node.stat", "");
        this.apply(link, this.revision);
        if (isComplete()) {
          return;
        }
      } else if (this.mustList) {
        [this.working, this.readAt, this.unread].forEach((table) => table.clear());
        [this.mustList, this.hasChanged] = [false, true];
        await this.list(link, "");
      } else {
        await this.read(link);
      }
    }
  }

  /** Takes the events up to a revision.  Throws if the watch has left the link. */
  private apply(link: Link | undefined, upTo: number): asserts link is Link {
    const { queue } = this.watch;
    const count = queue.findIndex(({ event }) => event.revision > upTo);
    const depth = this.name.split("/").length; // The cell's name may differ from "local".
    for (const { event, isDirectory, size } of queue.splice(0, count < 0 ? Infinity : count)) {
      const { kind, content, text = "", revision } = event;
      const name = event.name.split("/").slice(depth).join("/");
      this.revision = revision;
      this.mustList ||= kind === "gap" || kind === "acl_changed";
      const isNew = revision > (this.readAt.get(name) ?? 0);
      if (!this.mustList && !isDirectory && name !== "" && isNew) {
        this.store(name, content && { content, text });
        if (content === undefined && kind !== "deleted") {
          this.unread.set(name, size);
        }
      }
    }
    if (this.watch.link !== link || link === undefined) {
      throw unavailable("the watch has paused");
    }
  }

  private store(name: string, file: Pick<File, "content" | "text"> | undefined): void {
    this.hasChanged = true;
    this.readAt.delete(name);
    if (file === undefined) {
      this.working.delete(name);
    } else {
      this.working.set(name, { content: file.content, text: file.text });
    }
  }

  private async list(link: Link, below: string): Promise<void> {
    for (let after: string | undefined, more = true; more;) {
      const page: Page | undefined = await this.ask(link, "node.list", below, { after });
      for (const { name: child, stat } of page?.entries ?? []) {
        const name = below === "" ? child : `${below}/${child}`;
        if (stat?.kind === "directory") {
          await this.list(link, name);
        } else if (stat !== undefined) {
          this.unread.set(name, stat.size);
        }
      }
      [after, more] = [page?.entries.at(-1)?.name, page?.more === true];
    }
  }

  /** Reads one batch of the unread files. */
  private async read(link: Link): Promise<void> {
    const replies = new Map<string, Promise<WireFile | undefined>>();
    let bytes = 0;
    for (const [name, size] of this.unread) {
      const reply = this.ask<WireFile>(link, "node.get", name);
      reply.catch(ignore); // Only the first failure is awaited.
      replies.set(name, reply);
      this.unread.delete(name);
      if ((bytes += size) >= BATCH_BYTES || replies.size === BATCH_READS) {
        break;
      }
    }
    for (const [name, reply] of replies) {
      const wire = await reply;
      this.store(name, wire && decodeFile(wire));
      if (wire !== undefined) {
        this.readAt.set(name, wire.stat.revision);
      }
    }
  }

  /** Returns undefined for a node that isn't part of the copy. */
  private async ask<T>(link: Link, method: string, below: string, more: Params = {}):
    Promise<T | undefined> {
    try {
      const name = below === "" ? this.name : `${this.name}/${below}`;
      return await link.send<T>(method, { name, ...more });
    } catch (error) {
      if (hasCode(error, "no_node") || (below !== "" && hasCode(error, "denied", "wrong_kind"))) {
        return undefined;
      }
      throw error;
    }
  }
}

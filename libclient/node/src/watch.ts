// SPDX-License-Identifier: Apache-2.0

import { Call } from "./call";
import type { Engine } from "./engine";
import { closed, ignore, unless } from "./errors";
import { decodeContent, type WireContent } from "./files";
import { closable } from "./iterator";
import type { Link, Notice, Params } from "./link";
import { checkText, fullName } from "./names";
import { now, within } from "./time";

const QUEUE_MAX = 4096; // A watch with this many unread events pauses, and resumes later.

export interface WatchOptions {
  /** `node` (the default), the directory's `children`, or the whole `subtree`. */
  scope?: "node" | "children" | "subtree";
  /** The changes to report; by default all. */
  kinds?: readonly ("content" | "child" | "delete" | "acl" | "lock" | "conflict")[];
  /** Include the new content in events, if it has at most 4 KiB. */
  content?: boolean;
  /** Resume after the event with this cursor, instead of starting now. */
  cursor?: string;
  /** Ends the watch.  Its iterator then throws the signal's reason. */
  signal?: AbortSignal;
}

export interface WatchEvent {
  /** After a `gap`, changes may be missing, so read the files again. */
  readonly kind: "created" | "written" | "deleted" | "acl_changed" | "granted" | "released"
    | "contended" | "gap";
  /** The node's full name; "" for most gaps. */
  readonly name: string;
  readonly revision: number;
  readonly cursor: string;
  readonly content?: Uint8Array;
  readonly text?: string;
}

/** The events of a watch, across failovers and moves.  Leaving a `for await` loop closes it. */
export interface Watch extends AsyncIterable<WatchEvent> {
  close(): void;
}

interface WireEvent extends WireContent {
  readonly kind: string;
  readonly name?: string;
  readonly revision?: number;
  readonly cursor?: string;
  readonly node_kind?: string;
  readonly size?: number;
}

function isKnown(kind: string): kind is WatchEvent["kind"] {
  return /^(created|written|deleted|acl_changed|granted|released|contended|gap)$/.test(kind);
}

/** @internal */
export class Subscription implements Watch {
  readonly queue: { event: WatchEvent; isDirectory: boolean; size: number }[] = [];
  link: Link | undefined; // Where the watch is set or requested.
  closed = false;
  // All loops share it, because `wake` serves only one.
  private readonly events = closable(this.read(), () => this.close());
  private readonly name: string;
  private cursor: string;
  private number = 0;
  private isSet = false;
  private wake: () => void = ignore;
  private readonly onAbort = (): void => this.close();

  constructor(private readonly engine: Engine, name: string,
    private readonly options: WatchOptions) {
    this.name = fullName(name);
    this.cursor = checkText("a cursor", options.cursor ?? "");
    options.signal?.addEventListener("abort", this.onAbort);
  }

  /** Sets the watch from its cursor. */
  async add(timeoutMs: number): Promise<void> {
    const call = new Call<Notice>(this.engine,
      { method: "watch.add", name: this.name, params: (link) => this.attach(link) });
    call.isAbandoned = () => this.closed;
    try {
      const { cursor = "" } = await call.runWithin(timeoutMs, this.options.signal);
      this.cursor ||= cursor;
      this.isSet = true;
    } catch (error) {
      const wasClosed = this.closed && this.options.signal?.aborted !== true;
      this.close();
      if (!wasClosed) {
        throw error;
      }
    }
  }

  [Symbol.asyncIterator](): AsyncGenerator<WatchEvent> {
    return this.events;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  /**
   * Sets the watch again if necessary, and returns its link, or undefined if the watch has paused
   * again at once.  Throws `closed` after its end.
   */
  async ensure(): Promise<Link | undefined> {
    if (!this.closed && this.link === undefined) {
      await this.add(Infinity);
    }
    if (this.closed) {
      throw closed();
    }
    return this.link;
  }

  /** Waits for an event in the queue, or until a time.  False: the watch or client is closed. */
  async hasEvent(until = Infinity): Promise<boolean> {
    while (!this.closed && this.queue.length === 0 && now() < until) {
      if (this.link === undefined) {
        await unless(this.add(Infinity), "closed");
      } else {
        const woken = new Promise<void>((resolve) => (this.wake = resolve));
        await within(woken, until - now(), undefined, ignore).catch(ignore);
      }
    }
    return !this.closed;
  }

  private async *read(): AsyncGenerator<WatchEvent> {
    try {
      while (await this.hasEvent()) {
        yield* this.queue.splice(0, 1).map(({ event }) => event);
      }
      this.options.signal?.throwIfAborted();
    } finally {
      this.close();
    }
  }

  close(): void {
    this.closed = true;
    this.options.signal?.removeEventListener("abort", this.onAbort);
    this.detach();
    this.wake();
  }

  private attach(link: Link): Params {
    const { scope, kinds, content } = this.options;
    this.detach();
    this.link = link.reason === undefined ? link : undefined;
    this.number = ++link.lastId;
    this.isSet = false;
    link.watchers.set(this.number, (notice) => this.receive(notice));
    const { number: watch, name, cursor } = this;
    return { watches: [{ watch, name, cursor, scope, kinds, content }] };
  }

  private detach(): void {
    this.link?.watchers.delete(this.number);
    this.link?.send("watch.remove", { watches: [this.number] }).catch(ignore);
    this.link = undefined;
  }

  private receive(notice: Notice | undefined): void {
    const event = notice?.event as WireEvent | undefined;
    if (notice === undefined || event?.kind === "moved" || this.queue.length >= QUEUE_MAX) {
      this.detach();
    } else if (event === undefined) {
      this.cursor = (this.isSet ? notice.cursor : undefined) ?? this.cursor;
    } else {
      const { kind, name = "", revision = 0, cursor = this.cursor } = event;
      this.cursor = cursor;
      if (isKnown(kind)) {
        this.queue.push({ event: { kind, name, revision, cursor, ...decodeContent(event) },
          isDirectory: event.node_kind === "directory", size: event.size ?? 0 });
      }
    }
    this.wake();
  }
}

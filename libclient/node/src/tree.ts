// SPDX-License-Identifier: Apache-2.0

import type { Engine } from "./engine";
import { hasCode, ignore, LockdError, unavailable } from "./errors";
import { decodeContent, type File, type Page, type WireFile } from "./files";
import type { Link, Params } from "./link";
import type { Snapshot } from "./mirror";
import { now } from "./time";
import type { Subscription } from "./watch";

const BATCH_READS = 64;
const BATCH_BYTES = 256 * 1024; // More would delay the replies to KeepAlives.
const REPEAT_MS = 100;
const LIST_MS = 30_000; // No event shows a change of the client's rights.

interface Copy {
  readonly file: Pick<File, "content" | "text">;
  readonly revision: number;
  /** It then already shows all events of that revision. */
  readonly wasRead: boolean;
}

/**
 * A mirror's working copy.  It reads on the link of its watch, where an event arrives before any
 * reply that shows its effect, and no reply divides the events of one transaction.
 *
 * @internal
 */
export class Tree {
  /** When the next `settle()` is due, even without an event. */
  listAt = 0;
  private readonly files = new Map<string, Copy>();
  private readonly unread = new Map<string, number>(); // With their sizes.
  private readonly changing = new Map<string, number>(); // Unread since the last snapshot.
  private snapshot: Snapshot | undefined; // Is undefined after a change.
  private revision = 0; // Of the last event.
  private hasGap = true;
  private hasSettled = false;

  constructor(private readonly engine: Engine, private readonly watch: Subscription,
    private readonly name: string) {}

  /** Returns a state that the cell has had, which is the same object if nothing has changed. */
  async settle(): Promise<Snapshot> {
    for (;;) {
      const link = await this.watch.ensure();
      try {
        await this.catchUp(link);
        this.hasSettled = true;
        return (this.snapshot ??= new Map([...this.files].map(([name, { file }]) => [name, file])));
      } catch (error) {
        if (!(error instanceof LockdError) || error.data.retry === "no") {
          throw error instanceof LockdError ? error.about(this.name) : error;
        }
        this.hasGap = true; // The reads may be ahead of the events.
      }
      await this.engine.pause(REPEAT_MS);
    }
  }

  private async catchUp(link: Link | undefined): Promise<void> {
    const isComplete = (): boolean => !this.hasGap && this.unread.size === 0;
    this.changing.clear();
    for (let horizon = Infinity; ;) {
      this.apply(link, horizon);
      if (this.hasGap || now() >= this.listAt) {
        await this.compare(link);
        horizon = Infinity;
      } else if (!isComplete()) {
        horizon = await this.read(link);
      } else { // The reply follows all events of the last event's transaction.
        await this.ask(link, "node.stat", "");
        this.apply(link, this.revision);
        if (isComplete()) {
          return;
        }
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
      const known = this.files.get(name);
      this.revision = revision;
      this.hasGap ||= kind === "gap";
      if (kind === "acl_changed") {
        this.listAt = 0;
      } else if (!this.hasGap && !isDirectory && name !== "" &&
          (known?.wasRead !== true || revision > known.revision)) {
        this.store(name, content && { file: { content, text }, revision, wasRead: false });
        if (content === undefined && kind !== "deleted") {
          [this.unread, this.changing].forEach((sizes) => sizes.set(name, size));
        }
      }
    }
    if (this.watch.link !== link || link === undefined) {
      throw unavailable("the watch has paused");
    }
  }

  private store(name: string, copy: Copy | undefined): void {
    this.snapshot = undefined;
    if (copy === undefined) {
      this.files.delete(name);
    } else {
      this.files.set(name, copy);
    }
  }

  /** Lists the directory, and marks each file as unread that differs from the copy. */
  private async compare(link: Link): Promise<void> {
    if (this.hasGap) {
      [this.files, this.unread].forEach((table) => table.clear());
      [this.hasGap, this.snapshot] = [false, undefined];
    }
    const listed = new Map<string, WireFile["stat"]>();
    await this.list(link, "", listed);
    this.files.forEach((_, name) => listed.has(name) || this.unread.set(name, 0));
    listed.forEach(({ revision, size }, name) =>
      revision <= (this.files.get(name)?.revision ?? -1) || this.unread.set(name, size));
    this.listAt = now() + LIST_MS;
  }

  private async list(link: Link, below: string, into: Map<string, WireFile["stat"]>):
    Promise<void> {
    for (let after: string | undefined, more = true; more;) {
      const page: Page | undefined = await this.ask(link, "node.list", below, { after });
      for (const { name: child, stat } of page?.entries ?? []) {
        const name = below === "" ? child : `${below}/${child}`;
        if (stat?.kind === "directory") {
          await this.list(link, name, into);
        } else if (stat !== undefined) {
          into.set(name, stat);
        }
      }
      [after, more] = [page?.entries.at(-1)?.name, page?.more === true];
    }
  }

  /**
   * Reads one batch of the unread files, and returns the revision up to which events must be
   * applied.  It adds the files that keep changing, and leaves later events for the next snapshot.
   * Otherwise, some file might always be unread.
   */
  private async read(link: Link): Promise<number> {
    const replies = new Map<string, Promise<WireFile | undefined>>();
    let bytes = 0;
    for (const sizes of [this.unread, this.changing]) {
      for (const [name, size] of sizes) {
        if (bytes >= BATCH_BYTES || replies.size === BATCH_READS) {
          break;
        } else if (!replies.has(name)) {
          const reply = this.ask<WireFile>(link, "node.get", name);
          reply.catch(ignore); // Only the first failure is awaited.
          replies.set(name, reply);
          bytes += size;
        }
      }
    }
    let horizon = this.revision;
    for (const [name, reply] of replies) {
      const wire = await reply;
      const [file, revision] = [wire && decodeContent(wire), wire?.stat.revision ?? Infinity];
      this.unread.delete(name);
      this.store(name, file && { file, revision, wasRead: true });
      horizon = Math.max(horizon, revision);
    }
    return this.unread.size === 0 ? horizon : Infinity;
  }

  /** Returns undefined for a node that isn't part of the copy. */
  private async ask<T>(link: Link, method: string, below: string, more: Params = {}):
    Promise<T | undefined> {
    try {
      const name = below === "" ? this.name : `${this.name}/${below}`;
      return await link.send<T>(method, { name, ...more });
    } catch (error) {
      if (hasCode(error, "no_node") || (below !== "" && hasCode(error, "denied")) ||
          ((below !== "" || this.hasSettled) && hasCode(error, "wrong_kind"))) {
        return undefined;
      }
      throw error;
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

import type { Engine } from "./engine";
import { hasCode, LockdError, messageOf } from "./errors";
import type { File } from "./files";
import { closable } from "./iterator";
import { TIMED_OUT, within } from "./time";
import { Tree } from "./tree";
import { Subscription } from "./watch";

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

/** @internal */
export class DirectoryCopy implements Mirror {
  private readonly watch: Subscription;
  private newest: Snapshot = new Map();
  private failure: Error | undefined;
  private readonly waiters = new Set<() => void>();
  private readonly tree: Tree;

  constructor(private readonly engine: Engine, private readonly name: string) {
    this.watch = new Subscription(engine, name,
      { scope: "subtree", kinds: ["content", "delete", "acl"], content: true });
    this.tree = new Tree(engine, this.watch, name);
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
      while (await this.watch.hasEvent(this.tree.listAt)) {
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

  private async settle(): Promise<void> {
    this.newest = await this.tree.settle();
    this.wakeAll();
  }
}

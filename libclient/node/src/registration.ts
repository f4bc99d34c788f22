// SPDX-License-Identifier: Apache-2.0

import { Call } from "./call";
import type { Engine } from "./engine";
import { closed, ignore, LockdError, messageOf, unless } from "./errors";
import type { WireFile } from "./files";
import type { Params } from "./link";
import type { Session } from "./session";
import { TIMED_OUT, within } from "./time";
import { Subscription } from "./watch";

const REPEAT_MS = 100;

/**
 * An ephemeral file, which the cell deletes when the client's session ends.  If the client outlives
 * the session, it creates the file again.
 */
export interface Registration {
  /**
   * Aborts when the registration has ended for good.  The reason has the code `registration_lost`
   * if another client has replaced, written or deleted the file, or if the cell refuses to create
   * it again, and otherwise `closed`.
   */
  readonly signal: AbortSignal;
  /**
   * Deletes the file, unless another registration has taken it over.  If the cell doesn't confirm
   * that within the timeout, the client continues in the background.
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** @internal */
export class EphemeralFile implements Registration {
  private readonly ended = new AbortController();
  readonly signal = this.ended.signal;
  private readonly watch: Subscription; // Is closed to end the registration.
  private readonly handle: number;
  private keeping: Promise<unknown> = Promise.resolve();
  private closing: Promise<unknown> | undefined;
  private stat: WireFile["stat"] | undefined;
  private session: Session | undefined;
  private endedSessions = 0; // The engine's count before the file was created.
  private mayHaveOpened = false;
  private inDoubt = false; // A session that has expired may have created the file.

  constructor(private readonly engine: Engine, private readonly name: string,
    private readonly encoded: string) {
    this.handle = ++engine.lastHandle;
    this.watch = new Subscription(engine, name, { kinds: ["content", "delete"] });
  }

  async start(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    const earlier = this.engine.registrations.get(this.name);
    if (earlier?.watch.closed === false) {
      throw new LockdError("exists", `this client has registered ${this.name}; close that first`);
    }
    this.engine.registrations.set(this.name, this);
    // The last requests of an earlier registration must not follow those of this one.
    const created = Promise.resolve(earlier?.end()).then(() => this.watch.add(Infinity))
      .then(() => this.open({ replace: true }));
    this.keeping = created.then(() => this.keep(), ignore);
    try {
      await within(created, timeoutMs, signal, (reason) => reason !== TIMED_OUT ? reason
        : !this.mayHaveOpened ? new LockdError("unavailable", `${this.name} wasn't registered`)
          : new LockdError("unknown_outcome", `${this.name} wasn't registered in time, and won't ` +
            "stay registered, but an earlier file may be gone"));
    } catch (error) {
      void this.end();
      throw error;
    }
  }

  async close(): Promise<void> {
    await within(this.end(), this.engine.settings.timeoutMs, undefined, ignore).catch(ignore);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private end(): Promise<unknown> {
    this.watch.close();
    return (this.closing ??= this.keeping.then(() => this.stat && this.closeHandle()).then(() => {
      const { registrations } = this.engine;
      return registrations.get(this.name) === this && registrations.delete(this.name);
    }));
  }

  private async keep(): Promise<void> {
    let reason = closed();
    try {
      while (await this.watch.hasEvent()) {
        this.watch.queue.length = 0; // The read shows the effects of these events.
        await this.repair();
      }
    } catch (error) {
      if (!this.engine.closed && this.closing === undefined) {
        reason = new LockdError(
          "registration_lost", `the registration of ${this.name} is lost: ${messageOf(error)}`);
      }
    }
    this.watch.close();
    if (reason.code !== "closed") {
      this.engine.settings.log(reason.message);
    }
    this.ended.abort(reason);
  }

  private call<T>(method: string, more: Params, session?: "locks"): Call<T> {
    const { name } = this;
    return new Call<T>(this.engine, { method, name, params: () => ({ name, ...more }), session });
  }

  /** Follows each attempt to its end, so that a file never stays without its registration. */
  private async open(option: Params): Promise<void> {
    this.mayHaveOpened = true;
    for (;;) {
      const call = this.call<WireFile>("node.open", { ...option, handle: this.handle,
        content_base64: this.encoded, create: "file", ephemeral: true, parents: true }, "locks");
      call.isAbandoned = () => this.watch.closed && !call.hasLostAttempt;
      this.endedSessions = this.engine.endedSessions;
      const opened = await unless(call.run(), "unknown_outcome");
      this.inDoubt = opened === undefined;
      if (opened !== undefined) {
        [this.stat, this.session] = [opened.stat, call.session];
        return;
      }
      await this.engine.pause(REPEAT_MS);
    }
  }

  /** Finds out what has become of the file, and creates it again if its session has expired. */
  private async repair(): Promise<void> {
    const read = this.call<WireFile>("node.stat", {});
    read.isAbandoned = () => this.watch.closed;
    const found = (await unless(read.run(), "no_node"))?.stat;
    if (found === undefined && await this.closeHandle()) {
      throw new Error("the file was deleted");
    }
    const isOwn = found === undefined
      ? await unless(this.open({ if_instance: 0 }).then(() => true), "exists") === true
      : found.instance === this.stat?.instance && found.generation === this.stat.generation;
    // In doubt, the file may be this registration's.  Its deletion will cause another repair.
    if (!isOwn && !this.inDoubt) {
      throw new Error("another client has replaced or written the file");
    }
  }

  /**
   * Returns whether the file's session has answered, and so still lives.  After a move, that is a
   * different session from the one that opened the file.
   */
  private async closeHandle(): Promise<boolean> {
    const call =
      this.call("node.close", { handle: this.handle, if_instance: this.stat?.instance }, "locks");
    await call.run().catch(ignore);
    return !this.engine.closed && (this.engine.endedSessions === this.endedSessions ||
      (call.session === this.session && this.session?.endReason === undefined));
  }
}

// SPDX-License-Identifier: Apache-2.0

import { setMaxListeners } from "node:events";
import { Call, PROBE_MS } from "./call";
import type { Engine } from "./engine";
import { hasCode, ignore, invalid, LockdError } from "./errors";
import type { Params } from "./link";
import { checkDuration, checkOptions } from "./misuse";
import { checkNumber, fullName, topOf } from "./names";
import type { Session } from "./session";
import { now, TIMED_OUT, within } from "./time";

export const REPLY_MS = 2000; // How long after a lock's timeout the cell's refusal may arrive.
const REPEAT_MS = 100;

export interface LockOptions {
  /** Hold the lock together with other shared holders. */
  shared?: boolean;
  /** Make the lock a semaphore with this many holders.  All clients must pass the same number. */
  places?: number;
  /** Delete the lock's file when it has no holder or waiter, if this call creates the file. */
  ephemeral?: boolean;
  /** If the lease ends, the cell grants the lock to no other client for this long. */
  lockDelayMs?: number;
  /** Fail with `locked` or `lock_delay` after this long.  By default there is no limit. */
  timeoutMs?: number;
  /** Abandons the wait.  It has no effect once the lock is held. */
  signal?: AbortSignal;
}

/** A lock that was granted.  Once it has been lost or released, it stays so. */
export interface Held {
  readonly name: string;
  /** The fencing token, which the protected resource uses to refuse former holders. */
  readonly token: number;
  /** Identifies this grant for guarded writes and `Cell.isHeld()`, also in other processes. */
  readonly sequencer: string;
  /** Whether the program may still rely on the lock.  Each use reads the clock. */
  readonly valid: boolean;
  /** Aborts when the lock is lost or released.  Its `aborted` also reads the clock. */
  readonly signal: AbortSignal;
  /** Throws unless the lock is valid. */
  check(): void;
  /**
   * Throws `lock_lost` if the lock was lost before.  After `unavailable`, the client continues to
   * release the lock in the background.  Further calls do nothing.
   */
  release(): Promise<void>;
}

/** One request for a lock, from its first attempt to its release. */
export class Claim implements Held {
  readonly top: string;
  token = 0;
  sequencer = "";
  /** The sessions that may have the lock.  There are several only around a move in a group. */
  sessions: Session[] = [];
  isHeld = false;
  private readonly handle: number;
  private endError: LockdError | undefined;
  private controller: AbortController | undefined;
  private released = false;

  constructor(private readonly engine: Engine, readonly name: string) {
    this.top = topOf(name);
    this.handle = ++engine.lastHandle;
  }

  get valid(): boolean {
    if (this.isHeld && !this.isSafe()) {
      this.lose("its lease wasn't renewed in time");
    }
    return this.isHeld;
  }

  get signal(): AbortSignal {
    if (this.controller === undefined) {
      const { signal } = (this.controller = new AbortController());
      setMaxListeners(Infinity, signal); // All work under the lock may listen.
      if (!this.isHeld) {
        this.controller.abort(this.error());
      }
      // A timer can't run while the event loop is blocked, so these two read the clock.
      Object.defineProperties(signal, {
        aborted: {
          get: () => !this.valid && Reflect.get(AbortSignal.prototype, "aborted", signal),
        },
        throwIfAborted: { value: () => this.check() },
      });
    }
    return this.controller.signal;
  }

  check(): void {
    if (!this.valid) {
      throw this.error();
    }
  }

  release(): Promise<void> {
    return this.end(/* logsDelay= */ false);
  }

  /** Like `release()`, but only logs `unavailable`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.end(/* logsDelay= */ true);
  }

  dependsOn(session: Session): boolean {
    return this.isHeld && this.sessions.includes(session);
  }

  /** Call when the session has a new partner.  Locks on the root and on `acl` never move. */
  widen(session: Session): void {
    if (this.sessions.includes(session) && this.top !== "" && this.top !== "acl") {
      this.sessions = session.reach(this.sessions);
    }
  }

  /** Call when the lock was found in this session's cell. */
  narrow(session: Session): void {
    if (this.valid && this.sessions.includes(session)) {
      this.sessions = session.reach();
    }
  }

  lose(reason: string): void {
    if (this.isHeld) {
      const error = new LockdError("lock_lost", `the lock ${this.name} is lost: ${reason}`);
      this.forsake(reason); // First, or a listener that calls close() would close the session.
      this.stop(error);
      this.engine.settings.log(error.message);
    }
  }

  /** Tells the program to stop relying on the lock. */
  stop(error: LockdError | undefined): void {
    if (this.isHeld) {
      this.isHeld = false;
      this.endError = error;
      this.controller?.abort(this.error());
    }
  }

  /** Returns false if the program couldn't rely on the grant, and must ask again. */
  async acquire(call: Call<{ token: number; sequencer: string }>, isWanted: () => boolean):
    Promise<boolean> {
    this.engine.claims.add(this);
    try {
      ({ token: this.token, sequencer: this.sequencer } = await call.run());
    } catch (error) {
      if (!hasCode(error, "unknown_outcome")) {
        this.engine.claims.delete(this);
        throw error;
      }
      this.forsake("the outcome of an acquire is unknown");
      return false;
    }
    this.isHeld = isWanted() && this.isSafe();
    if (!this.isHeld) {
      await this.giveBack();
    }
    return this.isHeld;
  }

  /** Completes the parameters of an acquire that is about to be sent in this session. */
  prepare(params: Params, session: Session, isRepetition: boolean): Params {
    if (!isRepetition) {
      this.sessions = [session];
      if (session.partners.length > 0) {
        this.widen(session);
      }
    }
    return { ...params, name: this.name, handle: this.handle };
  }

  private async end(logsDelay: boolean): Promise<void> {
    if (this.released) {
      return;
    }
    this.released = true;
    this.check();
    this.stop(undefined);
    const { settings } = this.engine;
    try {
      await within(this.giveBack(), settings.timeoutMs, undefined, ignore);
    } catch {
      const message = `the cell hasn't confirmed the release of ${this.name} yet`;
      if (!logsDelay) {
        throw new LockdError("unavailable", message);
      }
      settings.log(message);
    }
  }

  private isSafe(): boolean {
    return this.sessions.every((session) => session.isSafe());
  }

  private error(): LockdError {
    return (this.endError ??= new LockdError("not_held", `the lock ${this.name} was released`));
  }

  /** Lets all sessions expire that may have the lock, because nothing else would free it. */
  private forsake(reason: string): void {
    this.engine.claims.delete(this);
    this.sessions.forEach((session) => this.engine.end(session, reason));
  }

  private async giveBack(): Promise<void> {
    const { name, token, handle } = this;
    const call = new Call(this.engine,
      { method: "lock.release", name, params: () => ({ name, token, handle }), session: "locks" });
    call.isAbandoned = () => this.sessions.every((session) => session.endReason !== undefined);
    try {
      await call.run();
      this.engine.claims.delete(this);
    } catch {
      // The program has already stopped its work, so it doesn't matter how the lock ends.
      this.forsake("a release has failed");
    }
  }
}

const OPTIONS = ["shared", "places", "ephemeral", "lockDelayMs", "timeoutMs", "signal"];

/** `usualMs` is the timeout if the options have none. */
export async function acquire(engine: Engine, name: string, options: LockOptions,
  usualMs = Infinity): Promise<Claim> {
  checkOptions("a lock", options, OPTIONS);
  const { signal } = options;
  if (usualMs === Infinity && signal === undefined) {
    checkDuration("a lock", options, "timeoutMs");
  }
  const timeoutMs = options.timeoutMs ?? usualMs;
  if (!(typeof timeoutMs === "number" && timeoutMs >= 0)) {
    throw invalid("timeoutMs must be a number, 0 or more");
  }
  const places = checkNumber("places", options.places);
  const lockDelayMs = checkNumber("lockDelayMs", options.lockDelayMs);
  signal?.throwIfAborted();
  const full = fullName(name);
  const deadline = now() + timeoutMs;
  const params = (): Params => ({
    parents: true,
    ephemeral: options.ephemeral,
    mode: options.shared === true ? "shared" : undefined,
    places,
    lock_delay_ms: lockDelayMs && Math.ceil(lockDelayMs),
    wait_ms: timeoutMs >= 2 ** 31 ? undefined : Math.max(0, Math.ceil(deadline - now())),
  });
  let wanted = true;
  let call!: Call<{ token: number; sequencer: string }>;

  const request = async (): Promise<Claim> => {
    for (;;) {
      const claim = new Claim(engine, full);
      const current: typeof call = (call = new Call(engine, {
        method: "lock.acquire",
        name: full,
        session: "locks",
        params: (_, session) => session === undefined ? {}
          : claim.prepare(params(), session, current.hasLostAttempt),
      }));
      // An acquire that may be granted must be followed to its end.
      current.isAbandoned = () => !wanted && !current.hasLostAttempt;
      if (await claim.acquire(current, () => wanted && !engine.closed)) {
        return claim;
      }
      await engine.pause(REPEAT_MS);
    }
  };

  const work = request();
  const giveUp = (reason: unknown): unknown => {
    wanted = false;
    work.then((held) => held.release(), ignore).catch(ignore);
    const { session, number } = call;
    if (call.isUndecided && session !== undefined) {
      Call.inSession(engine, session, "lock.cancel", { cancel: number }).run().catch(ignore);
    }
    return reason === TIMED_OUT ? call.timeout() : reason;
  };
  if (timeoutMs === 0 || timeoutMs === Infinity) {
    return await within(work, timeoutMs || engine.settings.timeoutMs, signal, giveUp);
  }
  // Only the cell's reply shows whether the lock was busy, so the call exceeds its timeout for that
  // reply, but not during an outage.
  for (let waitMs = timeoutMs - Math.min(timeoutMs * 3 / 4, PROBE_MS); ;) {
    const held = await within(work, waitMs, signal,
      (reason) => reason === TIMED_OUT ? reason : giveUp(reason))
      .catch((error: unknown) => {
        if (error !== TIMED_OUT) {
          throw error;
        }
      });
    if (held !== undefined) {
      return held;
    }
    const [leftMs, patienceMs] = [deadline - now(), call.patienceMs()];
    waitMs = leftMs > 0 ? leftMs : Math.min(patienceMs, leftMs + REPLY_MS);
    if (signal?.aborted === true || waitMs <= 0 || (leftMs <= 0 && call.isProlonged)) {
      throw giveUp(signal?.aborted === true ? signal.reason : TIMED_OUT);
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

import { BULK_BYTES } from "./bulk";
import type { Engine } from "./engine";
import { closed, ignore, LockdError, messageOf, unavailable } from "./errors";
import type { Link, Params } from "./link";
import type { Master } from "./master";
import { topOf } from "./names";
import type { Session } from "./session";
import { now, TIMED_OUT, within } from "./time";

const PAUSE_MS_FIRST = 4;
const PAUSE_MS_MAX = 250;
const HOPS_AT_ONCE = 2;
const WAITING_MS = 20; // An acquire without a reply after this long leaves the window.
export const PROBE_MS = 500; // A master that doesn't answer by then is silent.
const FAILOVER_MS = 1500; // A longer search for the master is an outage.

/**
 * A client has two sessions in a cell.  If it wrote in the session of its locks, a deletion could
 * silently end one of them, and a paused write would hold up their release.
 */
export type Purpose = "locks" | "writes";

export interface Request {
  readonly method: string;
  /** The full name that decides the cell. */
  readonly name: string;
  /** Returns the parameters.  It is called just before each attempt. */
  readonly params: (link: Link, session: Session | undefined) => Params;
  /** For a command: the session to use in the name's cell, or the only session to use. */
  readonly session?: Purpose | Session;
  /** Roughly the size of a command that may be large. */
  readonly size?: number;
}

/** One request with all its attempts; see "Retry a command" in the protocol's manual. */
export class Call<T> {
  session: Session | undefined;
  number = 0;
  /** Whether to stop retrying. */
  isAbandoned: () => boolean = () => false;
  /** An earlier attempt went unanswered, and may take effect. */
  hasLostAttempt = false;
  private inFlight = false;
  private trouble = "no answer";
  private master: Master;
  private probedAt: number | undefined; // While a probe is unanswered.
  private lostAt = -Infinity; // When an attempt was last lost.
  private wasAnswered = false; // A probe was.

  constructor(private readonly engine: Engine, private readonly request: Request) {
    const { session, name } = request;
    this.master = typeof session === "object" ? session.master : engine.route(topOf(name));
  }

  /** A command that concerns the session itself, and so never follows a name. */
  static inSession(engine: Engine, session: Session, method: string, params: Params):
    Call<unknown> {
    return new Call(engine, { method, name: "", params: () => params, session });
  }

  /** Whether the command may take effect although no reply has shown that. */
  get isUndecided(): boolean {
    return this.number !== 0 && (this.hasLostAttempt || this.inFlight);
  }

  /** Retries until the timeout or the signal. */
  runWithin(timeoutMs: number, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    return within(this.run(), timeoutMs, signal, (reason) => {
      this.isAbandoned = () => true;
      return this.explain(reason === TIMED_OUT ? this.timeout() : reason);
    });
  }

  /** A new master counts an acquire's wait_ms again, so its refusal would come too late. */
  get isProlonged(): boolean {
    return this.wasAnswered && this.hasLostAttempt && this.inFlight && this.patienceMs() > 0;
  }

  /** Probes the master.  Returns how long it or its successor may still take; 0 in an outage. */
  patienceMs(): number {
    const link = this.master.current();
    if (link !== undefined && this.probedAt === undefined) {
      this.probedAt = now();
      void link.send("cell.status").then(() => true, () => false).then((wasAnswered) => {
        [this.probedAt, this.wasAnswered] = [undefined, wasAnswered];
      });
      link.flush();
    }
    const until = link === undefined ? this.lostAt + FAILOVER_MS : (this.probedAt ?? 0) + PROBE_MS;
    return Math.max(0, until - now());
  }

  timeout(): LockdError {
    if (this.isProlonged) {
      return new LockdError("locked", `${this.request.name}: the lock wasn't granted in time`);
    }
    return new LockdError("unavailable", `${this.request.method} has timed out: ${this.trouble}`);
  }

  /** Retries until the cell has decided, or the call is abandoned. */
  async run(): Promise<T> {
    try {
      for (let failures = 0; ; failures++) {
        try {
          return await this.attempt();
        } catch (error) {
          if (!(error instanceof LockdError)) {
            throw error;
          }
          await this.recover(error, failures);
        }
      }
    } catch (error) {
      throw this.explain(error);
    } finally {
      this.dropNumber();
    }
  }

  private explain(error: unknown): unknown {
    return this.isUndecided
      ? new LockdError("unknown_outcome",
        `${this.request.method} may or may not take effect: ${messageOf(error)}`, {}, error)
      : error;
  }

  private async attempt(): Promise<T> {
    const { method, params, session: purpose, size = 0 } = this.request;
    this.checkWanted();
    const link = this.master.current() ?? (await this.connect());
    if (purpose === undefined) {
      const { reads } = this.master;
      try {
        await reads.enter();
        this.checkWanted();
        return await link.send<T>(method, params(link, undefined));
      } finally {
        reads.leave();
      }
    }
    const session = this.session ??= typeof purpose === "object" ? purpose
      : this.engine.session(this.master, purpose) ?? (await this.engine.open(this.master, purpose));
    const leaveBulk = size < BULK_BYTES ? undefined : await link.bulk.enter(size);
    let entered = true;
    const leave = (): void => {
      if (entered) {
        entered = false;
        session.window.leave();
      }
    };
    const turn = session.window.enter();
    let timer: NodeJS.Timeout | undefined;
    try {
      if (turn !== undefined) {
        await turn;
      }
      this.checkWanted();
      if (purpose === "writes" && !this.hasLostAttempt && now() >= session.leaseUntil) {
        // If the session has expired, a lost reply would leave the outcome unknown for good.
        throw unavailable("the cell hasn't renewed the session");
      }
      this.number ||= session.numbers.take();
      this.inFlight = true;
      timer = method === "lock.acquire" ? setTimeout(leave, WAITING_MS) : undefined;
      return await link.send<T>(method, session.stamp(params(link, session), this.number));
    } catch (error) {
      if (this.inFlight && error instanceof LockdError) {
        this.noteRefusal(error);
      }
      throw error;
    } finally {
      this.inFlight = false;
      clearTimeout(timer);
      leave();
      leaveBulk?.();
    }
  }

  private checkWanted(): void {
    if (this.isAbandoned()) {
      throw this.timeout();
    }
    if (this.request.method === "session.close") {
      return;
    }
    if (this.engine.closed) {
      throw closed();
    }
    if (this.session?.endReason !== undefined) {
      throw new LockdError("session_expired", this.session.endReason);
    }
  }

  private async connect(): Promise<Link> {
    try {
      return await this.master.connect();
    } catch (error) {
      if (this.mayMove()) { // The cell may have left its group, so ask another one.
        this.moveTo(this.engine.bypass(this.master));
      }
      throw unavailable(messageOf(error));
    }
  }

  /** Notes what the error proves about the command. */
  private noteRefusal({ code, data }: LockdError): void {
    // A grant would have been repeated.  If `denied` concerns the connection, the session ends.
    const isRefused = this.request.method === "lock.acquire" &&
      (code === "denied" || code === "bad_name");
    this.hasLostAttempt = data.final !== true && !isRefused && data.retry !== "new" &&
      (this.hasLostAttempt || data.maybe_executed === true);
    this.lostAt = data.maybe_executed === true ? now() : this.lostAt;
    if (code === "session_expired" && this.session !== undefined) {
      this.engine.expired(this.session, data);
    } else if (data.bind !== undefined && this.session !== undefined) {
      this.engine.bindings.update(this.session, data);
    }
  }

  /** Prepares the next attempt, or throws the error. */
  private async recover(error: LockdError, failures: number): Promise<void> {
    const { data } = error;
    const isTransaction = this.request.method === "node.txn";
    this.trouble = error.message;
    if (error.code === "session_expired" && this.mayMove()) {
      this.moveTo(this.master);
    } else if (data.retry === "new" && this.mayMove()) {
      await this.follow(error);
      if (failures < HOPS_AT_ONCE) {
        return;
      }
    } else if (data.retry !== "same") {
      throw isTransaction ? error : error.about(this.request.name); // The cell names the operation.
    } else if (data.index !== undefined && !this.hasLostAttempt) {
      this.dropNumber(); // A paused command would hold up the session's later commands.
    }
    // The cell gives competing transactions their turns, which a longer backoff would miss.
    const backoff = isTransaction && data.retry_ms !== undefined ? 0
      : Math.min(PAUSE_MS_FIRST * 2 ** failures, PAUSE_MS_MAX);
    await this.engine.pause(Math.max(backoff, data.retry_ms ?? 0));
  }

  private async follow({ data }: LockdError): Promise<void> {
    if (this.engine.settings.onlyGiven) {
      throw new LockdError("moved", "another cell of the group stores this name, but the client " +
        "may use only the given endpoints; turn off onlyGiven, or give it only that cell's " +
        "endpoints");
    }
    this.moveTo(this.engine.masterOf(data.cell, data.endpoints) ?? this.master);
    this.engine.remember(topOf(this.request.name), this.master);
    if (data.ticket !== undefined) { // If this fails, the next redirection has the ticket again.
      const link = await this.master.connect().catch(ignore);
      await link?.send("group.take", { ticket: data.ticket }).catch(ignore);
    }
  }

  private mayMove(): boolean {
    return !this.hasLostAttempt && typeof this.request.session !== "object";
  }

  private moveTo(master: Master): void {
    this.dropNumber();
    this.session = undefined;
    this.master = master;
  }

  private dropNumber(): void {
    if (this.number !== 0) {
      this.session?.numbers.finish(this.number);
      this.number = 0;
    }
  }
}

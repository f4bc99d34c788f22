// SPDX-License-Identifier: Apache-2.0

import { setMaxListeners } from "node:events";
import { Bindings } from "./bindings";
import { Call, type Purpose } from "./call";
import { type ErrorData, hasCode, ignore, LockdError } from "./errors";
import type { Claim } from "./lock";
import { Master } from "./master";
import { type Settings, splitList } from "./options";
import type { EphemeralFile } from "./registration";
import { KEEPALIVES_PER_LEASE, type Opened, Session, STOP_MS } from "./session";
import { now, pause, within } from "./time";

const TICK_MS = 50;
const GRACE_MS = 45_000; // How long a session without locks outlasts its lease.
const BOUND_KEEPALIVE_MS = 250; // A binding should end soon after the move.
const IDLE_CLOSE_MS = 1000; // A session without locks may as well expire.
const ROUTES_MAX = 10_000;

interface Visit {
  readonly open: Partial<Record<Purpose, Session>>;
  readonly opening: Partial<Record<Purpose, Promise<Session>>>;
}

/** Keeps the client's sessions alive in all its cells, and ends locks with their leases. */
export class Engine {
  /** The locks that the client holds or awaits. */
  readonly claims = new Set<Claim>();
  readonly works = new Map<Promise<unknown>, number>(); // Of withLock(), with their lock-delays.
  /**
   * The last registration of each name, until its handle is closed.
   *
   * @internal
   */
  readonly registrations = new Map<string, EphemeralFile>();
  readonly bindings = new Bindings(this);
  lastHandle = 0;
  endedSessions = 0;
  closed = false;
  /** The cell to ask first about an unknown name. */
  home: Master;
  private readonly stopped = new AbortController(); // Ends all timers.
  private readonly first: Master;
  private readonly cells = new Map<Master, Visit>();
  private readonly sessions = new Set<Session>();
  private readonly routes = new Map<string, Master>();
  private readonly timer = setInterval(() => this.tick(), TICK_MS);

  constructor(readonly settings: Settings) {
    setMaxListeners(Infinity, this.stopped.signal);
    this.first = this.home = this.addCell(settings.endpoints);
  }

  /** Sleeps for about this long, but not beyond the client's end. */
  pause(ms: number): Promise<void> {
    return pause(ms, this.stopped.signal);
  }

  isConnected(): boolean {
    return !this.closed && [...this.cells.keys()].some((master) => master.current() !== undefined);
  }

  route(top: string): Master {
    return this.routes.get(top) ?? this.home;
  }

  remember(top: string, master: Master): void {
    if (this.routes.size >= ROUTES_MAX) {
      this.routes.clear();
    }
    this.routes.set(top, master);
  }

  /** Forgets the routes to an unreachable cell, and returns the next cell that the client knows. */
  bypass(master: Master): Master {
    const all = [...this.cells.keys()];
    const next = all[(all.indexOf(master) + 1) % all.length] ?? master;
    this.routes.forEach((to, top) => to === master && this.routes.delete(top));
    this.home = this.home === master ? next : this.home;
    return next;
  }

  /** The cell that a group has named, if the client knows a way there. */
  masterOf(id: string | undefined, endpoints: string | undefined): Master | undefined {
    const known = [...this.cells.keys()].find((master) => master.id === id);
    if (id === undefined || endpoints === undefined || known === this.first) {
      return known;
    }
    if (known === undefined) {
      return this.addCell(splitList(endpoints), id);
    }
    known.given = splitList(endpoints);
    return known;
  }

  session(master: Master, purpose: Purpose): Session | undefined {
    const session = this.cells.get(master)?.open[purpose];
    return session?.endReason === undefined ? session : undefined;
  }

  isBound(): boolean {
    return [...this.sessions].some((session) => session.partners.length > 0);
  }

  /** Makes one attempt to open a session, which concurrent calls share. */
  open(master: Master, purpose: Purpose): Promise<Session> {
    const { open, opening } = this.cells.get(master) ?? { open: {}, opening: {} };
    const attempt = async (): Promise<Session> => {
      const { leaseMs, label } = this.settings;
      const link = await master.connect();
      const sentAt = now();
      const opened = await link.send<Opened>("session.open", { lease_ms: leaseMs, label });
      const session = new Session(master, opened, sentAt);
      this.sessions.add(session);
      return (open[purpose] = session);
    };
    return (opening[purpose] ??= attempt().finally(() => (opening[purpose] = undefined)));
  }

  /**
   * Stops renewing the session, and reports the locks that depend on it as lost.  The session
   * isn't closed, because the program needs the rest of the lease to stop its work.
   */
  end(session: Session, reason: string): void {
    if (session.endReason === undefined) {
      session.endReason = reason;
      this.endedSessions++;
      this.sessions.delete(session);
      const lost = [...this.claims].filter((claim) => claim.dependsOn(session));
      lost.forEach((claim) => claim.lose(reason));
    }
  }

  /** An operator who ends a session means the client's sessions in all cells. */
  expired(session: Session, { ending }: ErrorData): void {
    const ended = ending === true && session.endReason === undefined ? this.sessions : [session];
    [...ended].forEach((each) => this.end(each, "the cell has ended the session"));
  }

  async close(): Promise<void> {
    this.closed = true;
    const error = new LockdError("lock_lost", "the client was closed");
    [...this.claims].forEach((claim) => claim.stop(error));
    const used = new Set([...this.claims].flatMap((claim) => claim.sessions));
    if (this.works.size > 0) { // They get as much time to stop as after any other loss.
      await Promise.allSettled([...this.works].map(([work, delayMs]) =>
        within(work, STOP_MS + delayMs, undefined, ignore)));
    }
    const limitMs = Math.min(this.settings.timeoutMs, this.settings.leaseMs);
    const close = (session: Session): Promise<unknown> =>
      Call.inSession(this, session, "session.close", {})
        .runWithin(used.has(session) ? limitMs : IDLE_CLOSE_MS);
    await Promise.allSettled([...this.sessions].map(close));
    clearInterval(this.timer);
    this.stopped.abort();
    this.cells.forEach((_, master) => master.close());
  }

  private addCell(endpoints: string[], id?: string): Master {
    const master = new Master(this.settings, this.stopped.signal, endpoints, id);
    this.cells.set(master, { open: {}, opening: {} });
    master.onLink = () =>
      this.sessions.forEach((session) => session.master === master && this.keepAlive(session));
    return master;
  }

  private tick(): void {
    const time = now();
    for (const session of this.sessions) {
      if (time >= session.safeUntil + GRACE_MS || (time >= session.safeUntil &&
          [...this.claims].some((claim) => claim.dependsOn(session)))) {
        this.end(session, "its lease wasn't renewed in time");
      } else if (session.master.current() === undefined) {
        session.master.connect().catch(ignore);
      } else if (time >= session.keepAliveAt) {
        this.keepAlive(session);
      }
    }
    if (this.home.hasConnected && !this.closed) { // Keeps isConnected() true in an idle client.
      this.home.connect().catch(ignore);
    }
    this.bindings.locate();
  }

  private keepAlive(session: Session): void {
    const sentAt = now();
    const pauseMs = session.partners.length > 0 ? BOUND_KEEPALIVE_MS
      : session.leaseMs / KEEPALIVES_PER_LEASE;
    session.keepAliveAt = sentAt + pauseMs;
    const link = session.master.current();
    link?.send<ErrorData & { lease_ms: number }>("session.keepalive", { session: session.key })
      .then((result) => {
        session.renew(sentAt, result.lease_ms);
        if (sentAt > session.boundAt) { // An earlier request can't know the present binding.
          this.bindings.update(session, result);
        }
      }, (error: unknown) => {
        if (hasCode(error, "session_expired", "denied")) {
          this.expired(session, error.data);
        }
        session.keepAliveAt = Math.min(session.keepAliveAt, now() + BOUND_KEEPALIVE_MS);
      });
    link?.flush(); // The program may block the event loop before the usual write.
  }
}

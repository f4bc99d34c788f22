// SPDX-License-Identifier: Apache-2.0

import type { Params } from "./link";
import type { Master } from "./master";
import { now } from "./time";
import { Window } from "./window";

const DRIFT = 0.01;
export const STOP_MS = 3000; // The program's time to stop before the lease really ends.
const ACK_RANGES_MAX = 16;
/** One more than elsewhere, because a busy event loop delays both the request and the reply. */
export const KEEPALIVES_PER_LEASE = 4;

/** The request numbers of a session, and their acknowledgement. */
export class Numbers {
  private last = 0;
  private readonly open: number[] = []; // Ascending.
  private turn = 0; // Where in `open` the next acknowledgement continues.

  take(): number {
    this.open.push(++this.last);
    return this.last;
  }

  /** The command won't be sent again. */
  finish(number: number): void {
    this.open.splice(this.open.indexOf(number), 1);
  }

  /** The `ack` of an open command: the floor, and in turns the gaps between open numbers. */
  ack(): (number | number[])[] {
    const { open } = this;
    const ack: (number | number[])[] = [(open[0] ?? 1) - 1];
    let at = this.turn + 1 < open.length ? this.turn : 0;
    for (; at + 1 < open.length && ack.length <= ACK_RANGES_MAX; at++) {
      const first = (open[at] ?? 0) + 1;
      const last = (open[at + 1] ?? 0) - 1;
      if (first <= last) {
        ack.push([first, last]);
      }
    }
    this.turn = ack.length > ACK_RANGES_MAX ? at : 0;
    return ack;
  }
}

export interface Opened {
  readonly session: string;
  readonly session_id: string;
  readonly lease_ms: number;
}

/** A session in one cell. */
export class Session {
  readonly numbers = new Numbers();
  readonly window = new Window();
  readonly #key: string; // A secret, which console.log() must not show.
  readonly id: string;
  leaseMs = 0;
  /** Until when the program may rely on the session's locks. */
  safeUntil = -Infinity;
  /** Until when the cell is certain to have the session. */
  leaseUntil = -Infinity;
  keepAliveAt = Infinity;
  /** Why the client no longer renews the session. */
  endReason: string | undefined;

  /** The sessions in other cells to which its locks may pass. */
  partners: Session[] = [];
  /** The cell has confirmed `partners`.  Otherwise a request to change them may take effect. */
  bindingKnown = true;
  /** When the binding last changed; Infinity while it is changing. */
  boundAt = 0;

  constructor(readonly master: Master, opened: Opened, sentAt: number) {
    this.#key = opened.session;
    this.id = opened.session_id;
    this.renew(sentAt, opened.lease_ms);
  }

  get key(): string {
    return this.#key;
  }

  renew(sentAt: number, leaseMs: number): void {
    // A sixth of the lease covers a time daemon, which can slow the clock by up to a tenth.
    const marginMs = Math.max(Math.min(leaseMs / 4, STOP_MS), leaseMs / 6);
    this.leaseMs = leaseMs;
    this.leaseUntil = Math.max(this.leaseUntil, sentAt + leaseMs * (1 - DRIFT));
    this.safeUntil = Math.max(this.safeUntil, sentAt + leaseMs * (1 - DRIFT) - marginMs);
    // The lease may have shrunk.
    this.keepAliveAt = Math.min(this.keepAliveAt, sentAt + leaseMs / KEEPALIVES_PER_LEASE);
  }

  isSafe(forMs = 0): boolean {
    return this.endReason === undefined && now() + forMs < this.safeUntil;
  }

  /** Adds this session to `sessions`, and all to which its locks may pass. */
  reach(sessions: Session[] = []): Session[] {
    const seen = new Set<Session>([this]);
    seen.forEach((session) => session.partners.forEach((partner) => seen.add(partner)));
    return [...new Set([...sessions, ...seen])];
  }

  /** The parameters that make a request a command of this session. */
  stamp(params: Params, request: number): Params {
    return { ...params, session: this.key, request, ack: this.numbers.ack(), at_root: true };
  }
}

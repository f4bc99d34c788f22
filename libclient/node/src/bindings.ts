// SPDX-License-Identifier: Apache-2.0

import { Call } from "./call";
import type { Engine } from "./engine";
import { type ErrorData, ignore, LockdError } from "./errors";
import type { Claim } from "./lock";
import type { Session } from "./session";
import { now } from "./time";

const LOCATE_MS = 200;

/** Lets locks move between the cells of a group; see "Groups" in the protocol's manual. */
export class Bindings {
  private changes = 0;
  private mayBeAmbiguous = false;
  private locating = false;

  constructor(private readonly engine: Engine) {}

  /** Binds the session to the cell that a reply names, or else ends its binding. */
  update(session: Session, { bind, endpoints }: ErrorData): void {
    if ((bind === undefined && session.partners.length === 0) || session.boundAt === Infinity ||
        this.engine.settings.onlyGiven) {
      return;
    }
    const master = this.engine.masterOf(bind, endpoints);
    const known = master && this.engine.session(master, "locks");
    if (master !== undefined && known === undefined) {
      this.engine.open(master, "locks")
        .then(() => this.update(session, { bind, endpoints }), ignore);
    }
    // The locks must not depend on a partner whose lease may end soon.
    const partner = known?.isSafe(known.leaseMs / 3) === true ? known : undefined;
    if (!session.bindingKnown || session.partners[0] !== partner) {
      void this.rebind(session, partner);
    }
  }

  private async rebind(session: Session, partner: Session | undefined): Promise<void> {
    session.boundAt = Infinity;
    session.bindingKnown = false;
    if (partner !== undefined) {
      session.partners = [...new Set([...session.partners, partner])];
      this.engine.claims.forEach((claim) => claim.widen(session));
      this.mayBeAmbiguous = true;
    }
    this.changes++;
    const params = partner === undefined ? {} : { cell: partner.master.id, partner: partner.id };
    try {
      await Call.inSession(this.engine, session, "session.bind", params).run();
      session.partners = partner === undefined ? [] : [partner];
      session.bindingKnown = true;
    } catch {
      // The next KeepAlive causes another attempt.
    }
    this.changes++;
    session.boundAt = now();
    session.keepAliveAt = 0;
  }

  /** Looks for the locks that may be in several cells, so that they outlast the other cells. */
  locate(): void {
    if (!this.mayBeAmbiguous || this.locating) {
      return;
    }
    const byTop = new Map<string, Claim[]>();
    this.mayBeAmbiguous = this.engine.isBound();
    for (const claim of this.engine.claims) {
      if (claim.sessions.length > 1) {
        this.mayBeAmbiguous = true;
        if (claim.isHeld) {
          const claims = byTop.get(claim.top) ?? [];
          byTop.set(claim.top, claims);
          claims.push(claim);
        }
      }
    }
    this.locating = true;
    const questions = [...byTop].flatMap(([top, claims]) =>
      [...new Set(claims.flatMap((claim) => claim.sessions))]
        .map((session) => this.ask(session, top, claims)));
    void Promise.all([...questions, this.engine.pause(LOCATE_MS)])
      .then(() => (this.locating = false));
  }

  private async ask(session: Session, top: string, claims: Claim[]): Promise<void> {
    const { changes } = this;
    // Only the cell that stores the name can refuse the read from its state, as with `denied`.
    const isThere = await session.master.current()?.send("node.stat", { name: `/ls/local/${top}` })
      .then(() => true, (error: unknown) =>
        error instanceof LockdError && error.data.retry === "no" && error.data.index !== undefined);
    if (isThere === true && changes === this.changes) {
      this.engine.remember(top, session.master);
      claims.forEach((claim) => claim.narrow(session));
    }
  }
}

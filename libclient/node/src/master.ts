// SPDX-License-Identifier: Apache-2.0

import { closed, hasCode, ignore, LockdError, messageOf, unavailable } from "./errors";
import { Hosts, LOOKUP_MS, type Target } from "./hosts";
import { Link, type Members } from "./link";
import type { Settings } from "./options";
import { now, pause } from "./time";
import { Window } from "./window";

const DIRECT_MS = 300; // How long the master's own address may take, if forwarding already works.
const ROUND_PAUSE_MS = 50;
const ROUND_PAUSE_MS_MAX = 500;
const STALE_MS = 10_000; // How long a master of an older epoch is refused.

interface Status extends Members {
  readonly cell: string;
  readonly cell_id: string;
  readonly epoch: number;
  readonly serving: boolean;
  readonly via?: number;
  readonly master?: string;
}

/** The way to the master of one cell: finds it, and finds it again after a failover. */
export class Master {
  /** Called for each new link, before any request uses it. */
  onLink: () => void = ignore;
  readonly reads = new Window();
  private link: Link | undefined;
  private connecting: Promise<Link> | undefined;
  private readonly trying = new Set<Link>();
  private name: string | undefined;
  private epoch = 0;
  private failedRounds = 0;
  private staleUntil: number | undefined; // Is set once the search has met an older master.
  private readonly hosts: Hosts;

  /** `id` is the cell's id, if a group has named it. */
  constructor(private readonly settings: Settings, private readonly stopped: AbortSignal,
    public given: string[], public id?: string) {
    this.hosts = new Hosts(stopped);
  }

  get hasConnected(): boolean {
    return this.link !== undefined;
  }

  /** The link, if it is open. */
  current(): Link | undefined {
    return this.link?.reason === undefined ? this.link : undefined;
  }

  /** Tries each address once.  If each has refused the settings, the error has no `retry`. */
  connect(): Promise<Link> {
    const link = this.current();
    if (link !== undefined) {
      return Promise.resolve(link);
    }
    this.connecting ??= this.tryAll().finally(() => (this.connecting = undefined));
    return this.connecting;
  }

  /** Call after the signal `stopped`. */
  close(): void {
    [this.link, ...this.trying].forEach((link) => link?.close("the client is closed"));
  }

  private async tryAll(): Promise<Link> {
    if (this.failedRounds > 0) {
      const pauseMs = Math.min(ROUND_PAUSE_MS * 2 ** this.failedRounds, ROUND_PAUSE_MS_MAX);
      await pause(pauseMs, this.stopped);
    }
    // The replica that has just failed comes last, because it may be silent.
    const failed = this.link?.target.address;
    const learned = this.settings.onlyGiven ? [] : (this.link?.members ?? []);
    const addresses = [...new Set([...this.given, ...learned])].sort(
      (a, b) => Number(a === failed) - Number(b === failed),
    );
    const errors: unknown[] = [];
    for (const address of addresses) {
      const link = await this.tryAddress(address, Infinity, errors);
      if (link !== undefined) {
        [this.link, this.failedRounds, this.staleUntil] = [link, 0, undefined];
        this.onLink();
        return link;
      }
    }
    if (this.stopped.aborted) {
      throw closed();
    }
    const message = `no master is reachable: ${[...new Set(errors.map(messageOf))].join("; ")}`;
    if (this.failedRounds++ === 0) {
      this.settings.log(message);
    }
    const refused = errors.every((error) => hasCode(error, "denied", "invalid_params"));
    throw refused ? new LockdError("denied", message) : unavailable(message);
  }

  /** Tries each of the endpoint's addresses, and adds the failures to `errors`. */
  private async tryAddress(address: string, limitMs: number, errors: unknown[], direct = false):
    Promise<Link | undefined> {
    const fail = (error: unknown): undefined => void errors.push(error);
    const targets = this.stopped.aborted ? [] : await this.hosts.resolve(address,
      Math.min(limitMs, LOOKUP_MS), this.link?.target, this.failedRounds === 0).catch(fail);
    for (const target of targets ?? []) {
      const link = await this.tryTarget(target, limitMs, direct).catch(fail);
      if (link !== undefined) {
        return link;
      }
    }
    return undefined;
  }

  /** Returns a link to the master that the replica leads to, preferably a direct one. */
  private async tryTarget(target: Target, limitMs: number, direct: boolean): Promise<Link> {
    const { address } = target;
    const { link, status } = await this.greet(target, limitMs);
    const flaw = this.flawOf(status);
    const { master } = status;
    if (!direct && !this.settings.onlyGiven && master !== undefined && master !== address &&
        (status.via !== undefined || !status.serving)) {
      const limit = flaw === undefined ? DIRECT_MS : Infinity;
      const better = await this.tryAddress(master, limit, [], true);
      if (better !== undefined) {
        link.close("replaced");
        return better;
      }
    }
    if (flaw !== undefined) {
      link.close(flaw);
    }
    if (link.reason !== undefined) {
      throw unavailable(link.reason);
    }
    link.established = true;
    this.trying.delete(link);
    this.name = status.cell;
    this.id = status.cell_id;
    this.epoch = status.epoch;
    link.learn(status);
    return link;
  }

  private async greet(target: Target, limitMs: number): Promise<{ link: Link; status: Status }> {
    if (this.stopped.aborted) {
      throw closed();
    }
    const credential = this.settings.credential();
    const link = new Link(target, this.settings);
    this.trying.forEach((old) => old.reason === undefined || this.trying.delete(old));
    this.trying.add(link);
    const timer = limitMs === Infinity ? undefined : setTimeout(() => link.close("slow"), limitMs);
    try {
      const [, , status] = await Promise.all([
        // Without forwarding, the status still names the master.
        link.send("client.forward").catch((error: unknown) => {
          if (hasCode(error, "method_not_found")) {
            throw new LockdError("denied", "this client needs lockd 0.4.0 or later");
          }
        }),
        credential === undefined ? undefined : link.send("client.identify", { credential }),
        link.send<Status>("cell.status"),
      ]);
      return { link, status };
    } catch (error) {
      link.close(messageOf(error));
      const refused = link.misconfigured || hasCode(error, "denied");
      throw new LockdError(refused ? "denied" : "unavailable", link.reason ?? "");
    } finally {
      clearTimeout(timer);
    }
  }

  private flawOf(status: Status): string | undefined {
    // A cell keeps its name, but gets a new id when it is recovered.
    if (this.name !== undefined ? status.cell !== this.name
      : this.id !== undefined && status.cell_id !== this.id) {
      return `it belongs to a different cell, ${JSON.stringify(status.cell)}`;
    }
    if (!status.serving) {
      return "it isn't the master, and can't forward to one";
    }
    // If no other master appears, the cell has gone back to an old copy of its store.
    const isStale = status.epoch < this.epoch && status.cell_id === this.id &&
      now() < (this.staleUntil ??= now() + STALE_MS);
    return isStale ? "its master is older than one already seen" : undefined;
  }
}

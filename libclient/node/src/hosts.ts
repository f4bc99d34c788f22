// SPDX-License-Identifier: Apache-2.0

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { ignore, messageOf, unavailable } from "./errors";
import { splitAddress } from "./options";
import { within } from "./time";

export const LOOKUP_MS = 1000;
const REFRESH_MS = 100; // For a lookup if earlier addresses are known.
const QUICK_DIAL_MS = 300;
const HOSTS_MAX = 64;

/** One address of an endpoint. */
export interface Target {
  readonly address: string;
  readonly ip: string;
  /** A special limit for the TCP handshake. */
  readonly dialMs?: number;
}

interface Host {
  ips: string[];
  /** Is under way, or its result is unread. */
  lookup?: Promise<{ address: string }[]>;
}

const SLOW = new Error("the name service hasn't answered yet");

/** The addresses of names.  A slow lookup outlasts its round, and serves the next one. */
export class Hosts {
  private readonly hosts = new Map<string, Host>();

  constructor(private readonly stopped: AbortSignal) {}

  /**
   * Returns at least one target.  One that has just failed comes last.  In a first round, the
   * others get little time to accept a connection.
   */
  async resolve(address: string, limitMs: number, failed: Target | undefined,
    isFirstRound: boolean): Promise<Target[]> {
    const { host } = splitAddress(address);
    const ips = isIP(host) !== 0 ? [host] : await this.lookUp(address, host, limitMs);
    return [...ips].sort((a, b) => Number(a === failed?.ip) - Number(b === failed?.ip))
      .map((ip, at) =>
        ({ address, ip, dialMs: isFirstRound && at < ips.length - 1 ? QUICK_DIAL_MS : undefined }));
  }

  private async lookUp(address: string, name: string, limitMs: number): Promise<string[]> {
    const host = this.hosts.get(name) ?? { ips: [] };
    if (this.hosts.size >= HOSTS_MAX) {
      this.hosts.clear();
    }
    this.hosts.set(name, host);
    (host.lookup ??= lookup(name, { all: true })).catch(ignore);
    try {
      const waitMs = host.ips.length > 0 ? REFRESH_MS : limitMs;
      const found = await within(host.lookup, waitMs, this.stopped, () => SLOW);
      host.ips = found.map((each) => each.address);
      host.lookup = undefined;
    } catch (error) {
      host.lookup = error === SLOW ? host.lookup : undefined;
      host.ips = (error as NodeJS.ErrnoException).code === "ENOTFOUND" ? [] : host.ips;
      if (host.ips.length === 0) {
        throw unavailable(`${address}: ${messageOf(error)}`);
      }
    }
    return host.ips;
  }
}

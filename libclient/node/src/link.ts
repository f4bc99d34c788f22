// SPDX-License-Identifier: Apache-2.0

import * as net from "node:net";
import * as tls from "node:tls";
import { Bulk } from "./bulk";
import { type ErrorData, LockdError, unavailable } from "./errors";
import type { Target } from "./hosts";
import { type Settings, splitAddress } from "./options";

const LINE_BYTES_MAX = 768 * 1024;
const CHECK_MS = 250;
const PING_CHECKS = 2; // Of silence while a reply is due.
const IDLE_PING_CHECKS = 28; // Of silence otherwise.  A watcher receives progress every 5 s.
const DEAD_CHECKS = 6; // After a ping.
// The number of checks between requests for the members, which can change during a connection.
const MEMBERS_CHECKS = 120;

export type Params = Record<string, unknown>;

export interface Notice {
  readonly watch?: number;
  readonly event?: unknown;
  readonly cursor?: string;
}

export interface Members {
  readonly members?: readonly { readonly client?: string }[];
}

interface Message {
  readonly id?: number | null;
  readonly result?: unknown;
  readonly error?: { readonly message?: string; readonly data?: ErrorData };
  readonly method?: string;
  readonly params?: Notice;
}

/** Receives the events and the progress of a watch, and undefined when the link has closed. */
export type Watcher = (notice: Notice | undefined) => void;

/** One connection to a replica.  It closes itself when the replica falls silent. */
export class Link {
  readonly watchers = new Map<number, Watcher>();
  readonly bulk = new Bulk();
  lastId = 0;
  /** Why the link has closed. */
  reason: string | undefined;
  /** The reason won't go away without a change of the settings. */
  misconfigured = false;
  /** The link leads to the master, so an error with `reconnect` closes it. */
  established = false;
  /** The members' addresses, from the latest status. */
  members: string[] = [];
  private readonly socket: net.Socket;
  private readonly timer = setInterval(() => this.checkSilence(), CHECK_MS);
  private readonly pending =
    new Map<number, { resolve(result: unknown): void; reject(error: Error): void }>();
  private input = "";
  private output = "";
  private checks = 0;
  private silentChecks = 0;
  private pingedAt = Infinity;

  constructor(readonly target: Target, settings: Settings) {
    try {
      this.socket = dial(target, settings);
    } catch (error) {
      clearInterval(this.timer);
      throw error;
    }
    this.socket.setNoDelay(true).setEncoding("utf8");
    this.socket.on("data", (text: string) => this.receive(text));
    this.socket.on("close", () => this.close("the replica has closed the connection"));
    this.socket.on("error", (error: NodeJS.ErrnoException) => {
      this.misconfigured = /SSL|TLS|CERT|SIGNATURE/.test(error.code ?? "");
      this.close(error.message.trim() || (error.code ?? "the connection has failed"));
    });
  }

  /** Sends one attempt.  If the link closes first, the error has `maybe_executed`. */
  send<T>(method: string, params: Params = {}): Promise<T> {
    if (this.reason !== undefined) {
      return Promise.reject(unavailable(this.reason));
    }
    const id = ++this.lastId;
    const line = `${JSON.stringify({ jsonrpc: "2.0", id, method, params })}\n`;
    if (3 * line.length > LINE_BYTES_MAX && Buffer.byteLength(line) > LINE_BYTES_MAX) {
      return Promise.reject(new LockdError("too_large", "a request can have at most 768 KiB"));
    }
    if (this.output === "") {
      setImmediate(() => this.flush()); // One write for all requests of this turn.
    }
    this.output += line;
    return new Promise((resolve, reject) => this.pending.set(id, { resolve, reject }));
  }

  close(reason: string): void {
    if (this.reason !== undefined) {
      return;
    }
    this.reason = `${this.target.address}: ${reason}`;
    clearInterval(this.timer);
    this.socket.destroy();
    const lost =
      new LockdError("unavailable", this.reason, { retry: "same", maybe_executed: true });
    this.pending.forEach((request) => request.reject(lost));
    this.watchers.forEach((watcher) => watcher(undefined));
  }

  learn({ members = [] }: Members): void {
    this.members = members.flatMap((member) => member.client ?? []);
  }

  flush(): void {
    if (this.reason === undefined && this.output !== "") {
      this.socket.write(this.output);
    }
    this.output = "";
  }

  /** Counts timer calls instead of time, so that a blocked event loop doesn't close the link. */
  private checkSilence(): void {
    this.silentChecks++;
    const isUndialed =
      this.socket.connecting && this.silentChecks * CHECK_MS > (this.target.dialMs ?? Infinity);
    if (isUndialed || this.silentChecks - this.pingedAt >= DEAD_CHECKS) {
      this.close("no answer");
    } else if (this.pingedAt === Infinity &&
        this.silentChecks > (this.pending.size > 0 ? PING_CHECKS : IDLE_PING_CHECKS)) {
      this.pingedAt = this.silentChecks;
      this.askStatus();
    } else if (++this.checks % MEMBERS_CHECKS === 0) {
      this.askStatus();
    }
  }

  private askStatus(): void {
    this.send<Members>("cell.status").then((status) => this.learn(status)).catch(() => undefined);
  }

  private receive(text: string): void {
    const lines = text.split("\n");
    lines[0] = this.input + (lines[0] ?? "");
    this.input = lines.pop() ?? "";
    this.silentChecks = 0;
    this.pingedAt = Infinity;
    for (const line of lines) {
      const message = parse(line);
      if (message === undefined) {
        this.close("this isn't a lockd replica's port for clients");
      } else if (this.reason === undefined) {
        this.dispatch(message);
      }
    }
    if (this.input.length > LINE_BYTES_MAX) {
      this.close("a reply is too long");
    }
  }

  private dispatch({ id, result, error, method, params = {} }: Message): void {
    const request = this.pending.get(id ?? 0);
    this.pending.delete(id ?? 0);
    if (error !== undefined) {
      const { message = "unknown error", data = {} } = error;
      request?.reject(new LockdError(data.code ?? "unavailable", message, data));
      if (id === null || (data.reconnect === true && this.established)) {
        this.misconfigured = data.retry === "no";
        this.close(message);
      }
    } else if (request !== undefined) {
      request.resolve(result ?? {});
    } else if (method === "watch.event") {
      this.watchers.get(params.watch ?? 0)?.(params);
    } else if (method === "watch.progress") {
      this.watchers.forEach((watcher) => watcher(params));
    } else if (method === "watch.end" || method === "client.leave") {
      this.close("the master has changed");
    }
  }
}

function dial({ address, ip }: Target, settings: Settings): net.Socket {
  const { host, port } = splitAddress(address);
  const secureContext = settings.tls();
  if (secureContext === undefined) {
    return net.connect({ host: ip, port });
  }
  const name = settings.tlsName || host;
  return tls.connect({
    host: ip,
    port,
    secureContext,
    servername: net.isIP(name) === 0 ? name : undefined,
    rejectUnauthorized: true,
    checkServerIdentity: (_, certificate) => tls.checkServerIdentity(name, certificate),
  });
}

function parse(line: string): Message | undefined {
  try {
    const message: unknown = JSON.parse(line);
    return typeof message === "object" && message !== null ? message : undefined;
  } catch {
    return undefined;
  }
}

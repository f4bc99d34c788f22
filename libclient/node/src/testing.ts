// SPDX-License-Identifier: Apache-2.0

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { type Cell, connect } from "./cell";
import { LockdError } from "./errors";
import { Link } from "./link";
import { fullName } from "./names";
import { type Options, Settings } from "./options";

// The server runs until the script's input ends, so it can't outlive a test that crashes.
const SCRIPT = `trap '' INT; dir=$(mktemp -d) || exit
"\${LOCKD_PROGRAM:-lockd}" --dev --data-dir "$dir/store" --listen 127.0.0.1:0 \\
  --log-level error 2>&1 &
exec >/dev/null 2>&1; read -r _; kill -KILL $!; wait; rm -rf "$dir"`;

interface LockList {
  readonly locks: { readonly claims: { readonly held: boolean; readonly session: string }[] }[];
}

/** A throw-away cell of one replica.  It runs `lockd` from the PATH, or LOCKD_PROGRAM. */
export class TemporaryCell {
  private readonly clients: Cell[] = [];

  private constructor(readonly endpoints: string, private readonly script: ChildProcess) {}

  static async start(): Promise<TemporaryCell> {
    const script = spawn("sh", ["-c", SCRIPT], { stdio: ["pipe", "pipe", "ignore"] });
    let output = "";
    const endpoints = await new Promise<string | undefined>((resolve) => {
      script.on("error", () => resolve(undefined));
      script.stdout.on("end", () => resolve(undefined)).on("data", (data: Buffer) => {
        output += data.toString();
        const address = /^ready client=(\S+) /m.exec(output)?.[1];
        if (address !== undefined) {
          resolve(address);
        }
      });
    });
    if (endpoints === undefined) {
      script.stdin.end();
      throw new LockdError("unavailable",
        `can't start lockd; install it, or set LOCKD_PROGRAM to its path: ${output.trim()}`);
    }
    return new TemporaryCell(endpoints, script);
  }

  /** Returns a client that ignores the LOCKD_* variables, and that `stop()` closes. */
  async connect(options: Options = {}): Promise<Cell> {
    const client = await connect({ ...options, endpoints: this.endpoints, environment: false });
    this.clients.push(client);
    return client;
  }

  /** Ends the sessions that hold this lock.  Their clients notice within a third of the lease. */
  async expire(name: string): Promise<void> {
    const link = new Link({ address: this.endpoints, ip: "127.0.0.1" },
      new Settings({ environment: false }));
    try {
      const { locks } = await link.send<LockList>("lock.list", { name: fullName(name) });
      for (const { session } of locks.flatMap((lock) => lock.claims).filter(({ held }) => held)) {
        await link.send("session.end", { session_id: session });
      }
    } finally {
      link.close("done");
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.clients.map((client) => client.close()));
    if (this.script.exitCode === null && this.script.signalCode === null) {
      this.script.stdin?.end();
      await once(this.script, "exit");
    }
  }
}

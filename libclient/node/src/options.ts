// SPDX-License-Identifier: Apache-2.0

import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { basename } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";
import { invalid, messageOf } from "./errors";
import { checkOptions } from "./misuse";

/** Where a setting is missing, the variable in parentheses provides it. */
export interface Options {
  /** "HOST:PORT,..." of one or more replicas (LOCKD_ENDPOINTS); by default 127.0.0.1:7400. */
  endpoints?: string;
  /** Never connect to other addresses, such as those that the cell reports (LOCKD_ONLY_GIVEN). */
  onlyGiven?: boolean;
  /** The path of a PEM file with CA certificates, which turns on TLS (LOCKD_CA). */
  ca?: string;
  /** The path of the client's certificate (LOCKD_CERT). */
  cert?: string;
  /** The path of that certificate's private key (LOCKD_KEY). */
  key?: string;
  /** The name in the replicas' certificates, if it isn't their host (LOCKD_TLS_NAME). */
  tlsName?: string;
  /** The path of a file with a credential (LOCKD_CREDENTIAL_FILE). */
  credentialFile?: string;
  /** False: read no variables. */
  environment?: boolean;
  /** How long the cell waits for a silent client before it frees its locks; by default 12,000. */
  leaseMs?: number;
  /** The limit for calls that don't wait for a lock or an event; by default 10,000. */
  timeoutMs?: number;
  /** Shown beside the client's locks; by default PROGRAM@HOST:PID. */
  label?: string;
  /** Receives messages about failed connections and lost locks.  Its errors are ignored. */
  log?: (message: string) => void;
}

export function checkTimeout(timeoutMs: number): number {
  if (!(typeof timeoutMs === "number" && timeoutMs > 0)) {
    throw invalid("timeoutMs must be a number above 0");
  }
  return timeoutMs;
}

/** Splits HOST, HOST:PORT or [IPV6]:PORT. */
export function splitAddress(address: string): { host: string; port: number } {
  const found = /^(?:\[([\w:.%]+)\]|([\w.-]+))(?::(\d{1,5}))?$/.exec(address);
  const host = found?.[1] ?? found?.[2];
  const port = Number(found?.[3] ?? 7400);
  if (host === undefined || port < 1 || port > 65535) {
    throw invalid(`the endpoint ${JSON.stringify(address)} isn't HOST or HOST:PORT`);
  }
  return { host, port };
}

export function splitList(endpoints: string): string[] {
  return endpoints.split(/[\s,]+/).filter((address) => address !== "");
}

/** Reads an ASCII file that may have been saved with a byte order mark, or as UTF-16. */
function readAscii(variable: string, path: string): string {
  try {
    return readFileSync(path, "latin1").replace(/[^\t\n\r -~]/g, "").replace(/\r\n?/g, "\n");
  } catch (error) {
    // The path is omitted, because by mistake it may be the secret itself.
    const reason = (error as NodeJS.ErrnoException).code ?? "unreadable";
    throw invalid(`can't read the file that ${variable} or its option names: ${reason}`);
  }
}

/** The options, completed and checked.  Files are read again for each connection. */
export class Settings {
  readonly endpoints: string[];
  readonly onlyGiven: boolean;
  readonly tlsName: string;
  readonly leaseMs: number;
  readonly timeoutMs: number;
  readonly label: string;
  readonly log: (message: string) => void;
  private readonly files: Record<"ca" | "cert" | "key" | "credential", string>;

  constructor(options: Options) {
    if (typeof options !== "object" || Array.isArray(options) ||
        typeof (options.endpoints ?? "") !== "string") {
      throw invalid('pass the addresses as { endpoints: "HOST:PORT,..." }');
    }
    checkOptions("connect()", options, ["endpoints", "onlyGiven", "ca", "cert", "key", "tlsName",
      "credentialFile", "environment", "leaseMs", "timeoutMs", "label", "log"], [],
    ["conditions", "timeout"]);
    const read = (given: string | undefined, variable: string): string =>
      given ?? (options.environment === false ? "" : (process.env[variable] ?? ""));
    const endpoints = splitList(read(options.endpoints, "LOCKD_ENDPOINTS"));
    this.endpoints = endpoints.length > 0 ? endpoints : ["127.0.0.1:7400"];
    this.endpoints.forEach(splitAddress);
    const onlyGiven = read(options.onlyGiven?.toString(), "LOCKD_ONLY_GIVEN");
    this.onlyGiven = !/^(0|false|no|off|)$/i.test(onlyGiven.trim());
    this.tlsName = read(options.tlsName, "LOCKD_TLS_NAME");
    this.files = {
      ca: read(options.ca, "LOCKD_CA"),
      cert: read(options.cert, "LOCKD_CERT"),
      key: read(options.key, "LOCKD_KEY"),
      credential: read(options.credentialFile, "LOCKD_CREDENTIAL_FILE"),
    };
    this.leaseMs = Math.round(options.leaseMs ?? 12_000);
    this.timeoutMs = checkTimeout(options.timeoutMs ?? 10_000);
    const program = basename(process.argv[1] ?? "node");
    const label = options.label ?? `${program}@${hostname()}:${process.pid}`;
    const room = new Uint8Array(128);
    const { written } = new TextEncoder().encodeInto(label.replace(/\p{Cc}/gu, " "), room);
    this.label = Buffer.from(room).toString("utf8", 0, written);
    this.log = (message) => {
      try {
        options.log?.(message);
      } catch {
        // The client may have further lost locks to report.
      }
    };
    this.check();
  }

  private check(): void {
    const { ca, cert, key, credential } = this.files;
    if (!(this.leaseMs >= 1000 && this.leaseMs <= 60_000)) {
      throw invalid("leaseMs must be from 1,000 to 60,000");
    }
    if ((cert === "") !== (key === "")) {
      throw invalid("set both LOCKD_CERT and LOCKD_KEY, or neither");
    }
    if (ca === "" && cert + credential + this.tlsName !== "") {
      throw invalid("a certificate, credential or TLS name needs TLS; also set LOCKD_CA");
    }
    this.tls();
    this.credential();
  }

  /** @internal */
  tls(): SecureContext | undefined {
    const { ca, cert, key } = this.files;
    if (ca === "") {
      return undefined;
    }
    const trusted = readAscii("LOCKD_CA", ca);
    if (!trusted.includes("-----BEGIN CERTIFICATE-----")) {
      throw invalid("the file of LOCKD_CA has no certificate in PEM format");
    }
    const own =
      cert === "" ? {} : { cert: readAscii("LOCKD_CERT", cert), key: readAscii("LOCKD_KEY", key) };
    try {
      return createSecureContext({ ca: trusted, ...own });
    } catch (error) {
      throw invalid("LOCKD_CERT and LOCKD_KEY must be a certificate and its unencrypted key, " +
        `in PEM format: ${messageOf(error)}`);
    }
  }

  credential(): string | undefined {
    if (this.files.credential === "") {
      return undefined;
    }
    const lines = readAscii("LOCKD_CREDENTIAL_FILE", this.files.credential)
      .split("\n")
      .map((line) => line.trim())
      .filter((line) => line !== "" && !line.startsWith("#"));
    if (lines.length !== 1 || !/^lockd_\w{81}$/i.test(lines[0] ?? "")) {
      throw invalid("the file of LOCKD_CREDENTIAL_FILE must have exactly one credential, " +
        "as `lockctl credential create` prints it");
    }
    return lines[0];
  }
}

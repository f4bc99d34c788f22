// SPDX-License-Identifier: Apache-2.0

import { invalid } from "./errors";

/** Refuses characters that would make the whole request unreadable for the cell. */
export function checkText(what: string, text: string): string {
  if (typeof text !== "string" || /[\p{Cc}\p{Cs}]/u.test(text.replace(/[\x80-\x9f]/g, ""))) {
    throw invalid(`${what} must be valid Unicode text without control characters`);
  }
  return text;
}

/** Refuses a number beyond 64 bits, which would also make the request unreadable. */
export function checkNumber(what: string, value: number | undefined): number | undefined {
  if (value !== undefined && !(typeof value === "number" && Math.abs(value) < 2 ** 53)) {
    throw invalid(`${what} must be a number below 2^53`);
  }
  return value;
}

/** Expands a short name such as "conf/port" to "/ls/local/conf/port". */
export function fullName(name: string): string {
  const path = checkText("a name", name).replace(/\/$/, "");
  return path.startsWith("/") ? path : path === "" ? "/ls/local" : `/ls/local/${path}`;
}

/** The top-level name, which decides the cell in a group; "" for the root. */
export function topOf(name: string): string {
  return name.split("/", 4)[3] ?? "";
}

/** The name in a sequencer, NAME:MODE:TOKEN. */
export function lockOf(sequencer: string): string {
  return sequencer.replace(/:[^:]*:[^:]*$/, "");
}

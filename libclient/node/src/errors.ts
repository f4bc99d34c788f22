// SPDX-License-Identifier: Apache-2.0

/** The members of an error's `data`; see docs/reference/protocol/README.md. */
export interface ErrorData {
  readonly code?: string;
  readonly retry?: string;
  readonly retry_ms?: number;
  readonly reconnect?: boolean;
  readonly maybe_executed?: boolean;
  readonly final?: boolean;
  readonly ending?: boolean;
  readonly index?: readonly number[];
  readonly cell?: string;
  readonly bind?: string;
  readonly endpoints?: string;
  readonly ticket?: string;
}

/**
 * Every error of this package, except the reason of an `AbortSignal` that you have passed.
 *
 * `code` is one of the cell's error words, such as `locked`, `conflict` or `denied`, or one of:
 *
 * - `unavailable`: the call has timed out, and had no effect.
 * - `unknown_outcome`: the write may or may not take effect.
 * - `lock_lost`: the lock has ended without a release.
 * - `registration_lost`: a registered file was replaced or deleted.
 * - `invalid_params`: an argument or a setting is wrong.
 * - `closed`: the client was closed.
 */
export class LockdError extends Error {
  override readonly name = "LockdError";

  constructor(
    readonly code: string,
    message: string,
    /** @internal */
    readonly data: ErrorData = {},
    cause?: unknown,
  ) {
    super(message, cause === undefined ? undefined : { cause });
  }

  /**
   * Adds the name of a request to the cell's error.
   *
   * @internal
   */
  about(name: string): LockdError {
    return this.data.code === undefined || name === "" ? this
      : new LockdError(this.code, `${JSON.stringify(name)}: ${this.message}`, this.data);
  }
}

export function hasCode(error: unknown, ...codes: string[]): error is LockdError {
  return error instanceof LockdError && codes.includes(error.code);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function invalid(message: string): LockdError {
  return new LockdError("invalid_params", message);
}

/** An attempt that had no effect, and is worth repeating. */
export function unavailable(message: string): LockdError {
  return new LockdError("unavailable", message, { retry: "same" });
}

export function closed(): LockdError {
  return new LockdError("closed", "the client is closed");
}

/** Returns undefined in place of an error with one of these codes. */
export async function unless<T>(work: Promise<T>, ...codes: string[]): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (hasCode(error, ...codes)) {
      return undefined;
    }
    throw error;
  }
}

/** For a request whose failure needs no reaction. */
export function ignore(): undefined {
  return undefined;
}

// SPDX-License-Identifier: Apache-2.0

import { uptime } from "node:os";
import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";

const JUMP_MS = 20;

/**
 * Returns a monotonic clock, in milliseconds, that also runs while the machine sleeps.
 *
 * The uptime includes sleep, but is coarse and slow to read.  The clock therefore reads it only
 * when the wall clock has jumped, which it does after every sleep.
 */
export function leaseClock(
  monotonic: () => number,
  wall: () => number,
  sinceBoot: () => number,
): () => number {
  const start = sinceBoot() - monotonic();
  let offset = wall() - monotonic();
  let slept = 0;
  return () => {
    const newOffset = wall() - monotonic();
    if (Math.abs(newOffset - offset) > JUMP_MS) {
      offset = newOffset;
      slept = Math.max(slept, sinceBoot() - monotonic() - start);
    }
    return monotonic() + slept;
  };
}

export const now = leaseClock(() => performance.now(), Date.now, () => uptime() * 1000);

/** Sleeps for a random time between a half and one and a half times `ms`, or until the signal. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(ms * (0.5 + Math.random()), undefined, { signal }).catch(() => undefined);
}

export const TIMED_OUT = Symbol("timed out");
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Awaits `work` until the timeout or the signal.  In those cases, it throws what `giveUp` returns
 * for TIMED_OUT or for the signal's reason.  The work itself continues.
 *
 * After a blocked event loop, timers run before input is read.  So the timeout waits for that
 * phase, in which a reply may be waiting.
 */
export function within<T>(
  work: Promise<T>,
  timeoutMs: number,
  signal: AbortSignal | undefined,
  giveUp: (reason: unknown) => unknown,
): Promise<T> {
  if (signal === undefined && timeoutMs > TIMER_MS_MAX) {
    return work;
  }
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      clearTimeout(timer);
      clearImmediate(afterInput);
      signal?.removeEventListener("abort", onAbort);
    };
    const fail = (reason: unknown): void => {
      stop();
      reject(giveUp(reason) as Error);
    };
    let afterInput: NodeJS.Immediate | undefined;
    const onAbort = (): void => {
      const reason: unknown = signal?.reason;
      if (reason instanceof Error && reason.name === "TimeoutError") { // AbortSignal.timeout()
        afterInput ??= setImmediate(fail, reason);
      } else {
        fail(reason);
      }
    };
    const timer = timeoutMs > TIMER_MS_MAX ? undefined
      : setTimeout(() => (afterInput ??= setImmediate(fail, TIMED_OUT)), timeoutMs);
    signal?.addEventListener("abort", onAbort);
    work.then(
      (value) => {
        stop();
        resolve(value);
      },
      (error: unknown) => {
        stop();
        reject(error as Error);
      },
    );
  });
}

// SPDX-License-Identifier: Apache-2.0

import { now } from "./time";

export const BULK_BYTES = 1024; // A command of this size is large.
const WINDOW_MIN = 64 * 1024;
const WINDOW_MAX = 768 * 1024;

/** Roughly the size of a value's JSON text. */
export function sizeOf(value: unknown): number {
  return typeof value === "object" && value !== null
    ? Object.values(value).reduce((sum: number, part) => sum + sizeOf(part), 0)
    : 16 + (typeof value === "string" ? value.length : 0);
}

/**
 * Keeps the large commands of a link from delaying its KeepAlives, which wait behind all earlier
 * bytes.  The unanswered ones may have only as many bytes as the replies show to get through in a
 * second.  A single command is always allowed.
 */
export class Bulk {
  private due = 0;
  private window = WINDOW_MIN;
  private readonly waiting = new Set<{ size: number; admit: (leave: () => void) => void }>();

  /** Waits until the command may be sent.  Call the result when its attempt ends. */
  enter(size: number): Promise<() => void> {
    return new Promise((admit) => {
      this.waiting.add({ size, admit });
      this.admit();
    });
  }

  private admit(): void {
    for (const next of this.waiting) {
      if (this.due > 0 && this.due + next.size > this.window) {
        return;
      }
      this.waiting.delete(next);
      const [ahead, sentAt] = [this.due += next.size, now()];
      next.admit(() => {
        this.due -= next.size;
        const perSecond = ahead * 1000 / (now() - sentAt + 1);
        this.window = Math.max(WINDOW_MIN, Math.min(perSecond, WINDOW_MAX));
        this.admit();
      });
    }
  }
}

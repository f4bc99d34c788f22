// SPDX-License-Identifier: Apache-2.0

const PLACES = 128;

/**
 * Limits the attempts in flight.  A cell stores at most 256 unacknowledged outcomes of a session,
 * and the replies to many reads would delay the reply to a KeepAlive.
 */
export class Window {
  private inFlight = 0;
  private readonly queue = new Set<() => void>();

  /** Takes a place.  Returns a promise only if the window is full. */
  enter(): Promise<void> | undefined {
    return this.inFlight++ < PLACES ? undefined : new Promise((resolve) => this.queue.add(resolve));
  }

  leave(): void {
    this.inFlight--;
    for (const next of this.queue) {
      this.queue.delete(next);
      next();
      return;
    }
  }
}

// SPDX-License-Identifier: Apache-2.0

declare global {
  // For programs whose TypeScript has neither the library "esnext.disposable" nor Node's types.
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}

/** Adds `await using`.  `Held` and `Watch` lack it, so that mocks of them compile without it. */
export type Usable<T> = T & { [Symbol.asyncDispose](): Promise<void> };

/**
 * Lets return() and throw() end a generator that is waiting.  Otherwise they would queue behind
 * the pending next(), until the next event.  `close` must make that wait end.
 *
 * @internal
 */
export function closable<T>(values: AsyncGenerator<T>, close: () => void): AsyncGenerator<T> {
  const [end, fail] = [values.return.bind(values), values.throw.bind(values)];
  values.return = (value: unknown) => (close(), end(value));
  values.throw = (error: unknown) => (close(), fail(error));
  // The work of withLock() may return it, unlike a generator of the program.
  return Object.defineProperty(values, Symbol.toStringTag, { value: "LockdIterator" });
}

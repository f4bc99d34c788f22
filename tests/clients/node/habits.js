// SPDX-License-Identifier: Apache-2.0
// What programs do to the npm package.  Each habit yields the faults that it has found.
"use strict";

const { once } = require("node:events");
const { performance } = require("node:perf_hooks");
const { Readable } = require("node:stream");
const { setImmediate: breathe, setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("lockd");

const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function* accepted(misuses) {
  for (const misuse of misuses) {
    yield* await misuse().then(() => [`${misuse}`],
      (error) => error.code === "invalid_params" ? [] : [`${misuse}: ${error}`]);
  }
}

module.exports = {
  async *misuse(cell, name) {
    const held = await cell.lock(`${name}-lock`);
    const put = (options) => cell.put(name, "x", options);
    const then = [{ put: name, content: "x" }];
    for (const options of [held, held.sequencer, held.signal, 5000, null, [held], () => {},
      ...[undefined, null, "", Promise.resolve(held)].map((guard) => ({ guard })),
      { ifGeneration: undefined }, { ttlMs: null },
      ...["ifHeld", "held", "if_lock", "gaurd", "Guard", "generation", "ifGeneraton", "if", "ttl",
        "TTL", "ttl_ms", "ttlSeconds", "timeout", "timeoutMS", "timoutMs", "ephemeral", "leaseMs",
        "options", "guardedBy", "ttlInMs", "timeToLive", "waitTimeoutMs", "ifGenerationMatch"]
        .map((key) => ({ [key]: 1 }))]) {
      for await (const fault of accepted([() => put(options)])) {
        yield `${fault} with ${Object.entries(Object(options))}`;
      }
    }
    yield* accepted([
      () => cell.put(name, "x", { ttlMs: 5000 }, { guard: held }),
      () => cell.transact({ then }, { guard: held }),
      () => cell.transact({ guard: held, then }),
      () => cell.transact({ when: [{ held }], then }),
      () => cell.transact({ if: undefined, then }),
      () => cell.transact({ if: [{}], then }),
      () => cell.transact({ if: [{ held: undefined }], then }),
      () => cell.transact({ if: [{ name, exists: false, generation: undefined }], then }),
      () => cell.transact({ then: [{ ...then[0], ifHeld: held }] }),
      () => cell.transact({ then: [{ ...then[0], get: name }] }),
      () => cell.lock(name, { timeout: 1 }),
      () => cell.lock(name, { maxWait: 1, signal: held.signal }),
      () => cell.lock(name, { timeoutMs: null }),
      () => cell.lock(name, { ttl: 5000 }),
      () => cell.lock(name, () => {}),
      () => cell.tryLock(name, 5000),
      () => cell.withLock(name, {}, () => {}),
      () => cell.watch(name, { timeoutMs: 1 }),
      () => cell.register(name, "x", { ttlMs: 5000 }),
      () => connect({ lease: 3000 }),
    ]);
    const warnings = [];
    process.removeAllListeners("warning").on("warning", ({ message }) => warnings.push(message));
    for (const requestId of [1, 2]) {
      await cell.stat(name, { requestId, signal: undefined, timeoutMs: undefined });
    }
    if (warnings.length !== 1 || !warnings[0].includes("requestId")) {
      yield `the warnings are ${warnings}`;
    }
    const shared = { guard: held, ttlMs: 5000 }, { signal } = held, timeoutMs = undefined;
    for (const [correct, count] of [ // As programs for release 0.4.0 have them.
      [() => cell.put(`${name}-other`, "x", { ttlMs: undefined }), 1],
      [() => cell.get(`${name}-other`, shared), 2],
      [() => cell.put(`${name}-other`, "x", { lockDelayMs: 1000 }), 1],
      [() => Promise.all([`${name}-other`].map(cell.get, cell)), 1],
      [() => cell.get(`${name}-other`, held), 0],
      [() => Promise.all([`${name}-other`].map(cell.delete, cell)), 0],
      [() => cell.put(`${name}-other`, "x"), 0],
      [() => cell.delete(`${name}-other`, shared), 1],
      [async () => (await cell.watch(name, { signal, timeoutMs: 3000 })).close(), 1],
      [async () => (await connect({ leaseMs: 5000, ttlMs: 1, lockTimeoutMs: 1 })).close(), 2],
      [() => cell.withLock(`${name}-other`, () => {}, { timeoutMs, signal }), 0],
      [() => cell.withLock(`${name}-other`, () => {}, { timeoutMs }), 1],
      [async () => (await connect({ lock: "nightly" })).close(), 1]]) {
      warnings.length = 0;
      await correct();
      yield* warnings.length === count ? [] : [`${correct} has the warnings ${warnings}`];
    }
  },

  async *reused(cell, name) {
    const options = Object.freeze({});
    await (await cell.tryLock(name, { ...options, shared: true })).release();
    const { sequencer } = await cell.lock(name, options);
    yield* sequencer.includes("exclusive") ? [] : [sequencer];
  },

  async *unfinished(cell, name) {
    const [step] = await cell.withLock(name, (held) => [sleep(200).then(() => held.valid)]);
    yield* await step ? [] : ["an array of promises"];
    for (const wrap of [(step) => [[[step]]], (step) => [Promise.resolve([step])]]) {
      let nested;
      await cell.withLock(name, (held) => wrap(nested = sleep(200).then(() => held.valid)));
      yield* await nested ? [] : [`${wrap}`];
    }
    const warned = once(process, "warning"); // An unhandled rejection would end the driver.
    await cell.withLock(name, () => [Promise.reject(new Error("mine"))]);
    yield* (await warned)[0].message.includes("mine") ? [] : ["a lost rejection"];
    const warnings = [];
    process.on("warning", ({ message }) => warnings.push(message));
    const never = new Promise(() => {});
    for (const [result, expected] of [
      [{ done: Promise.resolve("<pending>"), get lazy() { throw new Error("read"); } }, 0],
      [Object.assign([], { 250000000: "a sparse array" }), 0],
      [new Map([[1, [[never]]], [never, 2]]), 1], [new Set([never]), 1],
      [[{ steps: [never] }], 1], [new Map([[1, never]]).values(), 2],
      [new Set([{ then: () => warnings.push("the query has run") }]), 3]]) {
      await cell.withLock(name, () => result);
      yield* warnings.length === expected ? [] : [`${warnings.length} warnings, not ${expected}`];
    }
    yield* accepted([
      () => cell.withLock(name, async function* () {}),
      () => cell.withLock(name, () => new Set([(function* () {})()])),
      () => cell.withLock(name, () => (function* () {})()),
      () => cell.withLeadership(name, "", async () => (async function* () {})()),
    ]);
    await (await cell.withLock(name, () => cell.observe(name))).return();
  },

  async *nested(cell, name) {
    let wasTold = false;
    const outcome = await cell.withLock(`${name}/outer`, async (outer) => {
      await cell.withLock(`${name}/inner`, ({ signal }) => once(signal, "abort")).catch(() => {});
      wasTold = outer.signal.aborted;
    }).catch((error) => error.code);
    yield* wasTold && outcome === "lock_lost" ? [] : ["the outer loss was swallowed"];
  },

  async *callbacks(cell, name) {
    process.on("uncaughtException", () => {});
    const told = [];
    for (const each of ["0", "1", "inner"]) {
      const { signal } = await cell.lock(`${name}/${each}`);
      signal.addEventListener("abort", () => JSON.parse(""));
      told.push(once(signal, "abort"));
    }
    yield* (await Promise.all(told)).filter((events) => events.length === 0);
  },

  async *close(own, name) {
    await own.close();
    const resources = () => process.getActiveResourcesInfo().filter((kind) => /Timeout/.test(kind));
    const cell = await connect();
    await cell.lock(`${name}/lock`);
    const waiting = cell.lock(`${name}/lock`, { timeoutMs: 60_000 }).catch((error) => error.code);
    const [, registration] = await Promise.all([cell.mirror(name), cell.register(`${name}/f`, "")]);
    let step;
    await new Promise((begun) => cell.withLock(`${name}/work`, async ({ signal }) => {
      begun();
      await once(signal, "abort");
      await sleep(300);
      step = "finished";
    }).catch(() => {}));
    await cell[Symbol.asyncDispose]();
    yield* step === "finished" ? [] : ["the lock was released before its work had stopped"];
    await breathe();
    yield* resources();
    yield* await waiting === "closed" && registration.signal.reason?.code === "closed" ? []
      : ["a call or the registration hasn't ended"];
  },

  async *close_with_delay(cell, name) {
    let step;
    await new Promise((begun, failed) => cell.withLock(name, async ({ signal }) => {
      begun();
      await once(signal, "abort");
      await sleep(4000); // Without a lock-delay, close() waits for 3 s.
      step = "finished";
    }, { lockDelayMs: 60_000 }).catch(failed));
    await cell.close();
    yield* step === "finished" ? [] : ["the lock was released within its lock-delay"];
  },

  async *close_on_loss(cell, name) {
    const held = await cell.lock(name, { lockDelayMs: 60_000 });
    let closing;
    held.signal.addEventListener("abort", () => (closing = cell.close()));
    // As after a blocked event loop, `valid` finds the loss before any timer does.  Only the
    // client's clock jumps, so the cell still has the session.
    const now = performance.now.bind(performance);
    performance.now = () => now() + 3_600_000;
    yield* !held.valid && closing !== undefined ? [] : ["the loss wasn't reported"];
    await closing;
  },

  async *iterator(cell, name) {
    const stream = Readable.from(await cell.watch(name)).resume();
    const mirror = await cell.mirror(name);
    const loops = [await cell.watch(name), cell.observe(name), mirror]
      .map((each) => each[Symbol.asyncIterator]());
    await Promise.all(loops.slice(1).map((loop) => loop.next()));
    const pending = loops.map((loop) => loop.next());
    await sleep(100);
    await Promise.all([once(stream.destroy(new Error("left")), "close").catch(() => {}),
      ...loops.map((loop) => loop.return())]);
    mirror.close();
    yield* (await Promise.all(pending)).filter(({ done }) => !done).map(JSON.stringify);
  },

  async *busy_loop(_, name) {
    const cell = await connect();
    const held = await cell.lock(name);
    await sleep(1400); // The first KeepAlive is then due just after a step has begun.
    for (let step = 0; step < 6 && held.valid; step++) {
      await breathe();
      block(2500);
    }
    await breathe();
    yield* held.valid ? [] : ["the lock is lost"];
    await cell.close();
  },
};

// SPDX-License-Identifier: Apache-2.0
// What the tests with real cells, in tests/process/clients, can't reach.
"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { inspect } = require("node:util");
const { Settings } = require("../dist/options");
const { Numbers, Session } = require("../dist/session");
const { TemporaryCell } = require("../dist/testing");
const { leaseClock } = require("../dist/time");

const INVALID = { code: "invalid_params" };

test("the clock counts a sleep, but no change of the wall clock", () => {
  let [monotonic, wall, sinceBoot] = [5, 1e12, 700];
  const now = leaseClock(() => monotonic, () => wall, () => sinceBoot);
  const start = now();
  wall += 3_600_000;
  assert.equal(now(), start);
  [wall, sinceBoot] = [wall + 60_000, sinceBoot + 60_000];
  assert.equal(now(), start + 60_000);
  [monotonic, wall, sinceBoot] = [monotonic + 7, wall - 1e9, sinceBoot + 7];
  assert.equal(now(), start + 60_007);
});

test("a lease counts from its request, less the drift and the time to stop", () => {
  for (const [lease_ms, safeMs] of [[1000, 740], [12_000, 8880], [60_000, 49_400]]) {
    assert.equal(new Session(undefined, { lease_ms }, 500).safeUntil, 500 + safeMs);
  }
});

test("acknowledgements cover no open number, and in turns every finished one", () => {
  let seed = 1;
  const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
  const numbers = new Numbers();
  const open = [];
  for (let round = 0; round < 200; round++) {
    while (open.length > 0 && below(4) > 0) {
      numbers.finish(open.splice(below(open.length), 1)[0]);
    }
    for (let count = 1 + below(8); count > 0; count--) {
      open.push(numbers.take());
    }
    const acknowledged = new Set();
    for (let turn = 0; turn < 2 + open.length / 16; turn++) {
      const [floor, ...ranges] = numbers.ack();
      assert.ok(ranges.length <= 16);
      for (const [first, last] of [[1, floor], ...ranges]) {
        for (let number = first; number <= last; number++) {
          acknowledged.add(number);
        }
      }
    }
    assert.ok(open.every((number) => !acknowledged.has(number)));
    assert.equal(acknowledged.size + open.length, open.at(-1));
  }
});

function block(ms) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

async function withCell(t) {
  const server = await TemporaryCell.start();
  t.after(() => server.stop());
  return server;
}

test("a blocked event loop doesn't hide a loss", async (t) => {
  const cell = await (await withCell(t)).connect({ leaseMs: 2000 });
  const work = ({ signal }) => {
    block(1500);
    assert.ok(signal.aborted);
  };
  await assert.rejects(cell.withLock("a", work),
    (error) => error.code === "lock_lost" && error.cause === undefined);
});

test("withLock() reports the loss that has aborted its work", async (t) => {
  const server = await withCell(t);
  const cell = await server.connect({ leaseMs: 3000 });
  const work = ({ signal }) => Promise.all([server.expire("a"), sleep(60_000, 0, { signal })]);
  await assert.rejects(cell.withLock("a", work),
    (error) => error.code === "lock_lost" && error.cause.name === "AbortError");
});

test("withLock() releases the lock and passes on the error of its work", async (t) => {
  const cell = await (await withCell(t)).connect();
  await assert.rejects(cell.withLock("a", () => JSON.parse("")), SyntaxError);
  assert.ok(await cell.tryLock("a"));
});

test("a watch that is behind reports each write to a file", async (t) => {
  const cell = await (await withCell(t)).connect();
  const first = await cell.watch("a");
  await cell.put("a", "");
  const { cursor } = (await first[Symbol.asyncIterator]().next()).value;
  first.close();
  await Promise.all(Array.from({ length: 300 }, () => cell.put("a", "x".repeat(4000))));
  await cell.delete("a");
  let writes = 0;
  for await (const { kind } of await cell.watch("a", { cursor, content: true })) {
    if (kind !== "written") {
      break;
    }
    writes++;
  }
  assert.equal(writes, 300);
});

test("closing a watch ends all its loops", { timeout: 60_000 }, async (t) => {
  const watch = await (await (await withCell(t)).connect()).watch("a");
  const loops = [1, 2].map(() => watch[Symbol.asyncIterator]().next());
  watch.close();
  assert.ok((await Promise.all(loops)).every(({ done }) => done));
});

test("a condition with two tests is refused", async (t) => {
  const cell = await (await withCell(t)).connect();
  await cell.put("a", "1");
  for (const other of [{ content: "1" }, { held: await cell.lock("b") }]) {
    const transaction = { if: [{ name: "a", generation: 7, ...other }], then: [{ delete: "a" }] };
    await assert.rejects(cell.transact(transaction), INVALID);
  }
});

test("bad numbers and options are refused, and have no effect", async (t) => {
  const server = await withCell(t);
  const cell = await server.connect();
  for (const timeoutMs of [0, -1, NaN, "5000"]) {
    await assert.rejects(cell.put("a", "", { timeoutMs }), INVALID);
    await assert.rejects(server.connect({ timeoutMs }), INVALID);
  }
  for (const options of [{ timeoutMs: "5000" }, { places: 1e19 }, { lockDelayMs: 1e19 }]) {
    await assert.rejects(cell.tryLock("a", options), INVALID);
  }
  for (const options of [{ ifGeneration: 1e19 }, { ttlMs: 1e19 }]) {
    await assert.rejects(cell.put("a", "", options), INVALID);
  }
  await assert.rejects(
    cell.transact({ if: [{ name: "a", generation: 1e19 }], then: [{ get: "a" }] }), INVALID);
  assert.equal(await cell.stat("a"), undefined);
  for (const options of [server.endpoints, [server.endpoints], { endpoints: [server.endpoints] }]) {
    assert.throws(() => new Settings(options), INVALID);
  }
});

test("a log function that throws doesn't hide the loss of other locks", async (t) => {
  const cell = await (await withCell(t)).connect({ leaseMs: 2000, log: () => JSON.parse("") });
  const locks = await Promise.all(["a", "b", "c"].map((name) => cell.lock(name)));
  let aborts = 0;
  locks.forEach(({ signal }) => signal.addEventListener("abort", () => aborts++));
  block(1500);
  await assert.rejects(locks[0].release());
  assert.equal(aborts, 3);
});

test("a campaign that is aborted during its write throws the signal's reason", async (t) => {
  const cell = await (await withCell(t)).connect();
  await cell.put("a", ""); // Opens the session, so that the next write is sent at once.
  const stop = new AbortController();
  const put = cell.put.bind(cell);
  cell.put = (...args) => [put(...args), stop.abort()][0];
  await assert.rejects(cell.campaign("a", "", { signal: stop.signal }), { name: "AbortError" });
  await cell.lock("a");
});

test("a reply that arrives while the event loop is blocked isn't a timeout", async (t) => {
  const cell = await (await withCell(t)).connect();
  await cell.put("a", "");
  const reads = [{ timeoutMs: 300 }, { signal: AbortSignal.timeout(300) }]
    .map((options) => cell.get("a", options));
  // The requests are queued within this turn, and written just before this callback.
  await new Promise((resolve) => process.nextTick(setImmediate, () => resolve(block(1500))));
  assert.equal((await Promise.all(reads)).length, 2);
});

test("a printed lock doesn't show its session's key", async (t) => {
  const held = await (await (await withCell(t)).connect()).lock("a");
  assert.doesNotMatch(inspect(held, { depth: Infinity }), /[0-9a-f]{16}-[0-9a-f]{32}/);
});

test("many calls can share a lock's signal without a warning", async (t) => {
  const cell = await (await withCell(t)).connect();
  const { signal } = await cell.lock("a");
  const warn = t.mock.method(process, "emitWarning");
  await Promise.all(Array.from({ length: 20 }, () => cell.stat("a", { signal })));
  assert.equal(warn.mock.callCount(), 0);
});

test("a shorter lease brings the next KeepAlive forward", () => {
  const session = new Session(undefined, { lease_ms: 60_000 }, 0);
  session.keepAliveAt = 40_000;
  session.renew(20_000, 12_000);
  assert.equal(session.keepAliveAt, 23_000);
});

// SPDX-License-Identifier: Apache-2.0
// Lets tests use the npm package; tests/process/harness/drivers.py describes the modes.
"use strict";

const { createInterface } = require("node:readline");
const { connect } = require("lockd");
const habits = require("./habits");

const bytes = (encoded) => Buffer.from(encoded, "base64");
const encode = (content) => content && Buffer.from(content).toString("base64");
const map = (object, make) => Object.entries(object ?? {}).map(([name, x]) => make(name, x));
const defined = (object) =>
  Object.fromEntries(Object.entries(object).filter(([, value]) => (value ?? null) !== null));
const print = (line) => process.stdout.write(`${line}\n`);

function found(value, code = "no_node") {
  if (value === undefined) {
    throw Object.assign(new Error(code), { code });
  }
  return value;
}

function serve() {
  let cell;
  const objects = new Map();
  const aborts = new Map();
  const guarded = (r) => defined({ ifGeneration: r.generation, guard: r.guard, ttlMs: r.ttl_ms });
  const term = (leader) => ({ token: leader?.token ?? 0, content: encode(leader?.content) });
  const operations = {
    connect: async (r) => {
      cell = await connect({ leaseMs: r.lease_ms, timeoutMs: r.timeout_ms, label: r.label });
    },
    close: () => cell.close(),
    lock: async (r) => {
      aborts.set(r.id, new AbortController());
      const options = defined({ shared: r.shared, places: r.places, ephemeral: r.ephemeral,
        lockDelayMs: r.delay_ms, timeoutMs: r.wait_ms, signal: aborts.get(r.id).signal });
      const held = r.content !== undefined ? await cell.campaign(r.name, bytes(r.content), options)
        : r.wait_ms !== undefined ? found(await cell.tryLock(r.name, options), "locked")
          : await cell.lock(r.name, options);
      const { signal } = held;
      objects.set(r.id, { held, signal });
      signal.onabort = () => signal.reason.code === "lock_lost" && print(`{"lost":${r.id}}`);
      return { token: held.token, sequencer: held.sequencer };
    },
    cancel: (r) => aborts.get(r.of).abort({ code: "cancelled" }),
    // All earlier requests, so that a long run needs no more memory.
    forget: () => [objects, aborts].forEach((table) => table.clear()),
    valid: (r) => ({ valid: !objects.get(r.of).signal.aborted }),
    release: (r) => objects.get(r.of).held.release(),
    is_held: async (r) => ({ valid: await cell.isHeld(r.guard) }),
    put: (r) => cell.put(r.name, bytes(r.content), guarded(r)),
    delete: (r) => cell.delete(r.name, guarded(r)),
    get: async (r) => {
      const file = found(await cell.get(r.name));
      return { content: encode(file.content), generation: file.stat.generation };
    },
    stat: async (r) => ({ directory: found(await cell.stat(r.name)).kind === "directory" }),
    list: async (r) => ({ names: await cell.list(r.name) }),
    txn: async (r) => {
      const { succeeded, results } = await cell.transact({
        if: [...map(r.generations, (name, generation) => ({ name, generation })),
          ...map(r.contents, (name, content) => ({ name, content: bytes(content) })),
          ...map(r.exist, (name, exists) => ({ name, exists })),
          ...map(r.locked, (name, locked) => ({ name, locked })),
          ...(r.guard ? [{ held: r.guard }] : [])],
        then: map(r.writes, (put, content) =>
          content === null ? { delete: put } : { put, content: bytes(content) }),
        else: r.reads?.map((get) => ({ get })),
      });
      return { succeeded, contents: results.map((result) => encode(result.content) ?? "") };
    },
    leader: async (r) => term(await cell.leader(r.name)),
    observe: (r) => {
      const leaders = cell.observe(r.name);
      objects.set(r.id, async () => term((await leaders.next()).value));
    },
    watch: async (r) => {
      const watch = await cell.watch(r.name, { scope: "subtree", content: true, cursor: r.cursor });
      const events = watch[Symbol.asyncIterator]();
      objects.set(r.id, async () => {
        const event = found((await events.next()).value, "closed");
        return { ...event, content: encode(event.content) };
      });
    },
    connected: () => ({ connected: cell.connected }),
    register: async (r) => {
      objects.set(r.id, await cell.register(r.name, bytes(r.content)));
      const { signal } = objects.get(r.id);
      signal.onabort = () => signal.reason.code !== "closed" && print(`{"lost":${r.id}}`);
    },
    unregister: (r) => objects.get(r.of).close(),
    mirror: async (r) => {
      const snapshots = (await cell.mirror(r.name))[Symbol.asyncIterator]();
      objects.set(r.id, async () => {
        const files = [...found((await snapshots.next()).value, "closed")];
        return { files: Object.fromEntries(files.map(([name, x]) => [name, encode(x.content)])) };
      });
    },
    habit: async (r) => {
      const faults = [];
      for await (const fault of habits[r.kind](cell, r.name)) {
        faults.push(fault);
      }
      return { faults };
    },
    next: (r) => objects.get(r.of)(),
  };
  createInterface({ input: process.stdin }).on("close", () => cell?.close()).on("line", (line) => {
    const request = JSON.parse(line);
    const { id } = request;
    (async () => operations[request.op](request))().then(
      (result) => print(JSON.stringify({ id, result: result ?? {} })),
      (error) => print(JSON.stringify({ id, error: error.code ?? "?", message: error.message })));
  });
}

async function conform(leaseMs) {
  const cell = await connect({ leaseMs, timeoutMs: 60_000 });
  const stop = new AbortController();
  const { signal } = stop;
  const input = createInterface({ input: process.stdin }).on("line", () => stop.abort());
  const ended = new Promise((resolve) => input.on("close", resolve)).then(() => stop.abort());
  const name = "conformance/lock";
  try {
    if (process.env.CONFORMANCE_TASK === "watch") {
      const watch = await cell.watch("conformance", { scope: "subtree", signal });
      print("watching");
      for await (const event of watch) {
        print(event.kind === "gap" ? "gap" : `event ${event.name} ${event.revision}`);
      }
    }
    while (process.env.CONFORMANCE_TASK === "cycles") {
      await cell.withLock(name, (held) => print(`held ${held.token}\nreleased`), { signal });
    }
    await cell.withLock(name, async (held) => {
      print(`held ${held.token}`);
      held.signal.onabort = () => held.signal.reason.code === "lock_lost" && print("lost");
      await ended;
    }, { signal });
  } catch (error) {
    if (error.name === "AbortError") {
      print("cancelled");
    } else if (error.code !== "lock_lost") {
      throw error;
    }
  }
  await ended;
  await cell.close();
}

async function bench(tasks, warmupMs, measuredMs) {
  const cell = await connect();
  const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  let cycles = 0;
  let running = true;
  const loops = Array.from({ length: tasks }, async (_, number) => {
    for (; running; cycles++) {
      await cell.withLock(`bench/${number}`, () => undefined);
    }
  });
  await sleep(warmupMs);
  const [before, began] = [cycles, performance.now()];
  await sleep(measuredMs);
  print((cycles - before) * 1000 / (performance.now() - began));
  running = false;
  await Promise.all(loops);
  await cell.close();
}

({ serve, conform, bench })[process.argv[2]](...process.argv.slice(3).map(Number));

// How a block ends after a loss, in the forms that only JavaScript has. tests/fence has the rule itself, on real databases.
"use strict";
const assert = require("node:assert/strict");
const { AsyncResource } = require("node:async_hooks");
const { once } = require("node:events");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { setImmediate: nextTurn } = require("node:timers/promises");
const v8 = require("node:v8");
const vm = require("node:vm");
const { Client, LockLost, claim, fenced, isRetryable } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const HOUR = 3600000, WAIT = { wait: 60000 }, TOKEN = { name: "plain", token: 1 };
const BY_DEFAULT = [true, true], WITH_OPTION = [false, true], NEVER = [false, false];
/** Has the methods of better-sqlite3, and accepts every statement. */
const database = { pragma() {}, exec() {}, transaction: (work) => work };
let node, client;

before(async () => {
  node = await TestNode.start();
  client = new Client(node.endpoints, { ttl: 600000, timeout: 60000 });
});

after(async () => {
  await client.close();
  await node.close();
});

const commit = (lock) => fenced(database, lock, () => {});
const lose = (lock) => Promise.all([once(lock.signal, "abort"), node.lose(lock.name)]);
const answers = (error) => [isRetryable(error), isRetryable(error, { afterCommit: true })];
const errorOf = (work) => Promise.try(work).then(() => assert.fail("no error"), (error) => error);
const errorOfBlock = (work) => errorOf(() => client.withLock("block", WAIT, work));

function assertLoss(error, expectedCommit, expectedAnswers) {
  assert(error instanceof LockLost, error);
  assert.deepEqual([error.commit, answers(error)], [expectedCommit, expectedAnswers]);
}

test("the page's batch ends with LockLost, however it stops", async () => {
  const page = fs.readFileSync(`${__dirname}/../../../clients/node/README.md`, "utf8");
  const [, loop] = /```js\n(for \(const id of.*?)```/s.exec(page);
  const pay = (lock) => { commit(lock); return lose(lock); };
  const breaks = ["lock.signal.aborted", "AbortSignal.any([lock.signal]).aborted", "lock.loss", "!lock.isValid()", "id > 1"]
    .map((sign) => loop.replace("lock.signal.throwIfAborted()", `if (${sign}) break`));
  for (const code of [loop, ...breaks]) {
    const batch = new Function("lock", "pay", "invoiceIds", `return (async () => { ${code} })()`);
    assertLoss(await errorOfBlock((lock) => batch(lock, pay, [1, 2])), "committed", WITH_OPTION);
  }
});

test("isValid() refuses an argument, and shows what to write", () => client.withLock("argument", (lock) => {
  for (const need of [500, 0, undefined])
    assert.throws(() => lock.isValid(need), { name: "TypeError", message: /check\(need\).*lock.remaining/ });
}));

test("a released lock can be read, and its use is a mistake that no loop retries", async () => {
  const [lock, token] = await client.withLock(["a", "b"], (held) => [held, held.token]);
  assert.deepEqual([lock.token, lock.fastToken, lock.name, lock.members.length, lock.isValid()], [token, 0, "a", 2, false]);
  for (const use of [() => lock.check(), () => commit(lock), () => lock.progress()]) {
    const error = await errorOf(use);
    assertLoss(error, "unknown", NEVER);
    assert.match(error.message, /after its own release/);
  }
});

test("a lock that its listener has released is an ordinary loss", async () => {
  for (const [stop, expected] of [[(lock) => lock.signal.throwIfAborted(), "unknown"], [commit, "not_committed"]]) {
    assertLoss(await errorOfBlock(async (lock) => {
      let releasing;
      lock.signal.addEventListener("abort", () => { releasing = errorOf(() => lock.release()); });
      await lose(lock);
      assertLoss(await releasing, "unknown", WITH_OPTION);
      stop(lock);
    }), expected, BY_DEFAULT);
  }
});

test("a lease whose end only the release has found is an ordinary loss", async () => {
  const lease = await client.acquire("lease", { lease: HOUR });
  await node.lose("lease");
  assertLoss(await errorOf(() => lease.release()), "unknown", WITH_OPTION);
  assertLoss(await errorOf(() => commit(lease)), "not_committed", BY_DEFAULT);
});

test("an abort reason counts a commit that came after the loss", async () => {
  assertLoss(await errorOfBlock(async (lock) => {
    await lose(lock);
    commit(TOKEN);
    throw lock.signal.reason;
  }), "committed", WITH_OPTION);
});

test("an error from inside a transaction is retryable once that has rolled back", async () => {
  assertLoss(await errorOfBlock((lock) => fenced(database, lock, () => lock.check(HOUR))), "not_committed", BY_DEFAULT);
});

test("concurrent claims prevent a retry only until all of them are refused", async () => {
  assertLoss(await errorOfBlock(async (lock) => {
    const refusals = [Promise.withResolvers(), Promise.withResolvers()];
    const [first, second] = refusals.map(({ promise }) => errorOf(() => claim(() => promise, lock, "sqlite")));
    refusals[0].reject(new Error("fencelock: stale token"));
    assertLoss(await first, "unknown", WITH_OPTION);
    refusals[1].reject(new Error("fencelock: stale token"));
    await second;
    throw await first;
  }), "not_committed", BY_DEFAULT);
});

test("a block counts the fences of its timers, and not those of other requests", async () => {
  const inOtherRequest = AsyncResource.bind(() => commit(TOKEN));
  const failAfter = (step) => errorOfBlock(async (lock) => { await step(); lock.check(HOUR); });
  assertLoss(await failAfter(() => new Promise((resolve) => setTimeout(() => resolve(commit(TOKEN))))), "committed", WITH_OPTION);
  assertLoss(await failAfter(inOtherRequest), "unknown", BY_DEFAULT);
});

test("a context that outlives its block adds nothing to it, and does not keep it in memory", async () => {
  v8.setFlagsFromString("--expose-gc");
  let commitLater;
  const endBlock = async () => {
    const error = await errorOfBlock(async (lock) => {
      commitLater = AsyncResource.bind(commit);
      await lose(lock);
      lock.check();
    });
    commitLater(TOKEN);
    assertLoss(error, "unknown", BY_DEFAULT);
    return new WeakRef(error); // the block's record refers to it
  };
  const ended = await endBlock();
  await nextTurn();
  vm.runInNewContext("gc")();
  assert.equal(ended.deref(), undefined);
  commitLater(TOKEN);
});

test("a block adds its commit to a loss in a cause or a group", async () => {
  for (const wrap of [
    (lost) => new Error("wrapped", { cause: lost }),
    (lost) => Object.assign(new Error("of the database", { cause: lost }), { code: "40001" }),
    (lost) => new Error("wrapped", { cause: new AggregateError([{ code: "40001" }, new Error("wrapped", { cause: lost })]) }),
    (lost) => new SuppressedError({ code: "40001" }, lost),
    (lost) => new SuppressedError(lost, { code: "40001" }),
  ]) {
    const lost = new LockLost("of another lock", { cause: { code: "FL001" } }), error = wrap(lost);
    assert.deepEqual(answers(error), BY_DEFAULT);
    assert.equal(await errorOfBlock((lock) => { commit(lock); throw error; }), error);
    assert.deepEqual([lost.commit, answers(error)], ["committed", WITH_OPTION]);
  }
});

test("a block counts what an inner block's lock has committed in another context", async () => {
  const outside = AsyncResource.bind((work) => work());
  assertLoss(await errorOfBlock(async (job) => {
    await client.withLock("account", WAIT, (account) => outside(() => commit(account)));
    await lose(job);
    job.check();
  }), "committed", WITH_OPTION);
});

test("the outermost loss of a chain decides, and a group needs all of its members", () => {
  const early = new LockLost("a fake"), late = new LockLost("a fake", { commit: "committed" });
  const circular = new AggregateError([early]);
  circular.errors.push(circular);
  for (const [error, expected] of [
    [new LockLost("outer", { cause: late }), BY_DEFAULT],
    [new LockLost("outer", { commit: "committed", cause: early }), WITH_OPTION],
    [new AggregateError([early, late]), WITH_OPTION], [new AggregateError([early, new TypeError()]), NEVER],
    [new AggregateError([]), NEVER], [circular, BY_DEFAULT],
    [Object.assign(new AggregateError([new Error()]), { code: "ECONNREFUSED" }), BY_DEFAULT], // as from net.connect()
  ]) assert.deepEqual(answers(error), expected);
  for (const other of [0, 1, null, true, "afterCommit", { attempt: 2 }])
    assert.deepEqual([isRetryable(early, other), isRetryable(late, other)], [true, false]);
});

test("a copy of a loss gets the same answer", async () => {
  const error = await errorOfBlock(lose);
  for (const copy of [error, new LockLost(error), new LockLost(JSON.parse(JSON.stringify(error)))])
    assertLoss(copy, "unknown", WITH_OPTION);
});

test("`await using` is retried only with the option, because an outer one may have committed", async () => {
  const errorOfUsing = (before, afterwards) => errorOf(async () => {
    await using lock = await client.acquire("disposed", WAIT);
    before(lock);
    await lose(lock);
    await afterwards(lock);
  });
  const nothing = () => {}, check = (lock) => lock.check(), fail = (error) => () => Promise.reject(error);
  assertLoss(await errorOfUsing(nothing, nothing), "unknown", WITH_OPTION);
  assertLoss(await errorOfUsing(nothing, (lock) => errorOf(() => commit(lock))), "unknown", WITH_OPTION);
  for (const [first, last, expected] of [
    [nothing, check, WITH_OPTION], [nothing, commit, WITH_OPTION], [commit, check, WITH_OPTION],
    [commit, fail(new LockLost("of another lock")), WITH_OPTION], [nothing, fail(new TypeError()), NEVER],
  ]) {
    const error = await errorOfUsing(first, last);
    assert.deepEqual([error.name, answers(error)], ["SuppressedError", expected]);
  }
});

test("a plain release is retried only if nothing was committed", async () => {
  const lock = await client.acquire("plain release");
  await lose(lock);
  assert.throws(() => commit(lock), LockLost);
  assertLoss(await errorOf(() => lock.release()), "not_committed", BY_DEFAULT);
});

// Compiled, never run: the types allow what the README shows, and refuse what cannot work.
import { Client, LockTimeout, isRetryable, newLeaseId, type Holder } from "fencelock";
import { TestNode } from "fencelock/testing";

const client = new Client("127.0.0.1:3362", { ttl: 10000 });

export async function settle(signal: AbortSignal): Promise<Holder | undefined> {
  try {
    const token: number = await client.withLock("invoice/1", { wait: 5000, signal }, async (lock) => {
      lock.signal.throwIfAborted();
      return lock.token;
    });
    await client.withLock("invoice/2", (lock) => lock.check(token));
    for await (const { name, mode } of client.names("invoice/")) console.log(name, mode === "shared");
  } catch (error) {
    if (error instanceof LockTimeout) return error.holder;
  }
  // @ts-expect-error: a number, not a text
  await client.acquire("invoice/1", { wait: "5s" });
  return undefined;
}

export async function freeze(): Promise<string> {
  const lock = await client.acquire(["a", { name: "b", permits: 2 }], { lease: 60000, leaseId: newLeaseId() });
  await lock.extend(60000);
  // @ts-expect-error: check() takes a time
  lock.isValid(500);
  // @ts-expect-error: only a counted lock has a slot
  lock.slot.toFixed();
  return (await client.describe(lock.members[0].name)).blockers?.[0].value ?? "";
}

export const canRetry = (errors: unknown[]) => errors.every(isRetryable) || isRetryable(errors[0], { afterCommit: true });

// A fake that was written for release 0.1.0.
const holder: Holder = { client: "a", token: 1, heldFor: 0, leaseLeft: 0, mode: "shared" };
export const fake: Pick<Client, "describe" | "names"> = {
  describe: async () => ({ holders: [holder], waiters: [], waiterCount: 0, limit: 0, lockDelayLeft: 0 }),
  async *names() {
    yield { name: "a", mode: "shared", holders: 1, waiters: 0, client: "a", token: 1, heldFor: 0 };
  },
};

export async function follow(): Promise<string | undefined> {
  await using node = await TestNode.start();
  await using other = new Client({ endpoints: [node.endpoints], onState: (state) => state === "connected" });
  await using lock = await other.acquire("invoice/1", { wait: Infinity, onWaiter: (held) => held.release() });
  for await (const { kind } of other.watch("invoice/", { prefix: true })) if (kind === "caught_up") break;
  await other.lead("leader", { signal: lock.signal, value: "a" }, ({ name, token }) => other.forceRelease(name, token, "a test"));
  return lock.loss?.cause ?? (await other.history("invoice/1")).holds[0].cause;
}

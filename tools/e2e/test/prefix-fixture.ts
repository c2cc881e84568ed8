// Helpers for the tests of prefix rules, which compute slots without the product's code.
import type { LocalCluster } from '@undermoon/local-cluster';
import { keySlot } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';

/** Connects to an address until the test ends. A command is never sent twice. */
export function connect(address: string): Redis {
  const options = { maxRetriesPerRequest: 0, autoResendUnfulfilledCommands: false };
  const client = new Redis(`redis://${address}`, options);
  client.on('error', () => undefined);
  onTestFinished(() => client.disconnect());
  return client;
}

/** Asserts that the masters have exactly these keys with the prefix, each on the shard of `getHashed(key)`. */
export async function expectStored(
  { brokerClient, name }: LocalCluster,
  prefix: string,
  keys: readonly string[],
  getHashed: (key: string) => string,
): Promise<void> {
  const { nodes = [] } = (await brokerClient.cluster(name)) ?? {};
  const masters = nodes.filter(({ role }) => role === 'master');
  expect(masters.length).toBeGreaterThan(1);
  for (const { address, slots } of masters) {
    const ranges = slots.flatMap((each) => each.ranges);
    const own = keys.filter((key) => hasSlot(ranges, keySlot(getHashed(key))));
    expect((await connect(address).keys(`${prefix}*`)).toSorted(), address).toEqual(own.toSorted());
  }
}

/** Increments counters until `stop`, which returns how often each was acknowledged, and the errors. */
export function countUp(address: string, keys: readonly string[]) {
  const client = connect(address);
  const counts = new Map(keys.map((key) => [key, 0]));
  const errors: string[] = [];
  const stopping = new AbortController();
  const loops = keys.map(async (key) => {
    while (!stopping.signal.aborted) {
      await client.incr(key).then(
        () => counts.set(key, (counts.get(key) ?? 0) + 1),
        (error: unknown) => errors.push(`${key}: ${String(error)}`),
      );
    }
  });
  const stop = async () => {
    stopping.abort();
    await Promise.all(loops);
    return { counts, errors };
  };
  onTestFinished(() => stopping.abort());
  return { counts, stop };
}

export function hasSlot(ranges: readonly (readonly [number, number])[], slot: number): boolean {
  return ranges.some(([first, last]) => first <= slot && slot <= last);
}

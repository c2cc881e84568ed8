import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import { clusterDocument } from '@undermoon/e2e/broker-http';
import type { LocalCluster } from '@undermoon/local-cluster';
import { ClusterClient, SLOT_COUNT, slotTags } from '@undermoon/testkit';
import { ClusterLoad } from '../cluster-load.ts';

export const VALUE_BYTES = 1000;
export const WRITE_BYTES = 64;
export const WRITES_PER_SECOND = 20_000;
const CLIENTS = 50;
const SLOTS_PER_CALL = 64;
const HEARTBEAT_MS = 50;

const FILL = `
local from = 1
for tag = 3, #ARGV do
  for i = 1, tonumber(ARGV[2]) do
    redis.call('SET', '{' .. ARGV[tag] .. '}:' .. i, string.sub(ARGV[1], from, from + ${VALUE_BYTES - 1}))
    from = from + ${VALUE_BYTES}
  end
end`;

/** The keys that `fill` has written. */
export interface DataSet {
  readonly keyCount: number;
  /** The proxy address for each slot. */
  readonly owners: readonly string[];
}

/** Writes the same number of keys to each slot, with at least `bytes` of values in total. */
export async function fill(cluster: LocalCluster, bytes: number): Promise<DataSet> {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  const keysPerSlot = Math.ceil(bytes / VALUE_BYTES / SLOT_COUNT);
  const owners = Array.from({ length: SLOT_COUNT }, () => '');
  for (const { address, proxy_address: proxy, slots } of nodes) {
    const client = new ClusterClient({ seeds: [address] });
    for (const [start, end] of slots.flatMap(({ range_list: ranges }) => ranges)) {
      owners.fill(proxy, start, end + 1);
      for (let from = start; from <= end; from += SLOTS_PER_CALL) {
        const tags = slotTags().slice(from, Math.min(from + SLOTS_PER_CALL, end + 1));
        // No two values overlap, so they compress only as hexadecimal text does: by half.
        const noise = createText(tags.length * keysPerSlot * VALUE_BYTES);
        await client.send('', ['EVAL', FILL, '0', noise, `${keysPerSlot}`, ...tags]);
        // Keeps the replica in sync.
        await client.send('', ['WAIT', '1', '10000']);
      }
    }
    await client.close();
  }
  return { keyCount: keysPerSlot * SLOT_COUNT, owners };
}

/** Starts clients that write at a fixed rate. They do not change the keys of the data set. */
export function startWrites({ owners }: DataSet): ClusterLoad {
  const load = new ClusterLoad({
    clients: CLIENTS,
    owners,
    valueBytes: WRITE_BYTES,
    randomKey: () => {
      const slot = randomInt(SLOT_COUNT);
      return { slot, key: `{${slotTags()[slot]}}:written` };
    },
    buildCommand: (key) => ['SET', key, createText(WRITE_BYTES)],
  });
  load.paceAt(WRITES_PER_SECOND);
  return load;
}

/** Returns one key on each of two shards. */
export function listHeartbeatKeys(): string[] {
  return [0, SLOT_COUNT - 1].map((slot) => `{${slotTags()[slot]}}:heartbeat`);
}

/** Keeps writing the current time to the heartbeat keys, so that a restore shows how old it is. */
export async function writeHeartbeats({ owners }: DataSet, signal: AbortSignal): Promise<void> {
  const client = new ClusterClient({ seeds: owners });
  for (; !signal.aborted; await wait(HEARTBEAT_MS)) {
    // A failed write can only make the measured loss larger.
    for (const key of listHeartbeatKeys())
      await client.command('SET', key, `${Date.now()}`).catch(() => null);
  }
  await client.close();
}

function createText(bytes: number): string {
  return randomBytes(bytes / 2).toString('hex');
}

import { clusterDocument } from '@undermoon/e2e/broker-http';
import type { LocalCluster } from '@undermoon/local-cluster';
import { RawClient, slotTags } from '@undermoon/testkit';

/** The data of a cluster. */
export interface DataSize {
  /** Number of `VALUE_BYTES` strings per slot. */
  readonly keysPerSlot: number;
  /** Number of 1,000-byte fields in one large hash that is migrated. */
  readonly fields: number;
}

/** Size of each string. */
export const VALUE_BYTES = 512;
const FIELD_BYTES = 1000;
const FIELDS_PER_CALL = 10_000;
const SLOTS_PER_CALL = 256;

const STRINGS = `
local value = ARGV[2]
for tag = 3, #ARGV do
  for i = 1, tonumber(ARGV[1]) do redis.call('SET', '{' .. ARGV[tag] .. '}:' .. i, value) end
end`;
const FIELDS = `
local value = string.rep('v', ${FIELD_BYTES})
for i = 1, ${FIELDS_PER_CALL} do redis.call('HSET', ARGV[1], 'field' .. (ARGV[2] + i), value) end`;

/** Generates the keys on each master. Returns the proxy address for each slot. */
export async function fillCluster(cluster: LocalCluster, size: DataSize): Promise<string[]> {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  const tags = slotTags();
  const owners: string[] = [];
  for (const { address, proxy_address: proxy, slots } of nodes) {
    await using client = await RawClient.connect(address);
    for (const [start, end] of slots.flatMap(({ range_list: ranges }) => ranges)) {
      for (let slot = start; slot <= end; slot++) owners[slot] = proxy;
      await fillStrings(client, [start, end], {
        keysPerSlot: size.keysPerSlot,
        slotsPerCall: SLOTS_PER_CALL,
      });
      // Put the hash in the last slot of the range, which migrates to a new master.
      const fields = start === 0 ? size.fields : 0;
      for (let made = 0; made < fields; made += FIELDS_PER_CALL) {
        await client.command('EVAL', FIELDS, '0', `{${tags[end]}}:hash`, `${made}`);
      }
    }
  }
  return owners;
}

/** Generates the strings of an inclusive slot range on one server. Throws if the server rejects them. */
export async function fillStrings(
  client: RawClient,
  [start, end]: readonly [number, number],
  options: { keysPerSlot: number; slotsPerCall: number; value?: string },
): Promise<void> {
  const { keysPerSlot, slotsPerCall, value = 'v'.repeat(VALUE_BYTES) } = options;
  const tags = slotTags();
  for (let from = start; from <= end; from += slotsPerCall) {
    const part = tags.slice(from, Math.min(from + slotsPerCall, end + 1));
    const reply = await client.command('EVAL', STRINGS, '0', `${keysPerSlot}`, value, ...part);
    if (reply.type === 'error') throw new Error(`cannot generate keys: ${reply.value}`);
  }
}

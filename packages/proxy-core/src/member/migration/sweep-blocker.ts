import { getReplyText, parseInfo, type RespValue } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { hasSlot, type KeyPlacement, type SlotRanges, subtractRanges } from '@undermoon/slots';
import { listDatabasesInSlots } from '@undermoon/slots/internal';
import type { MigrationContext } from './migration-context.ts';
import type { TaskEnd } from './task-end.ts';
import type { MigrationRecord } from './task-record.ts';

/**
 * Looks for keys on the destination server that its record does not identify as copies. Two undermoon 0.6 proxies may
 * have moved them there: such a source deletes each key that it has sent, and such a destination keeps no record.
 * @returns Why the keys of the migrating slots must not be deleted, or `null` if that is safe.
 */
export async function findSweepBlocker(
  access: MigrationContext,
  { ranges, meta: { dstNodeAddress: address } }: TaskEnd,
  record: MigrationRecord,
): Promise<string | null> {
  // The keys of such slots are known copies: from an unfinished transfer to this server, or left by one from it.
  const unaccounted = record
    .filter(({ state }) => state === 'staged' || state === 'handed-over')
    .reduce((left, entry) => subtractRanges(left, entry.ranges), ranges);
  if (unaccounted.length === 0) return null;
  const client = access.servers.createClient({ ...access, address, isOwnServer: true });
  const isFound = await hasKeys(client, unaccounted, access.getPlacement());
  client.destroy();
  if (isFound === null)
    return `cannot scan the keys of ${address}: it is unreachable or not a master`;
  return isFound
    ? `${address} may have the only copy of keys in these slots; see docs/guides/upgrade-from-0.6.md`
    : null;
}

/** Resolves to `null` if the scan fails. It never reconnects, because a cursor is only valid for one server process. */
async function hasKeys(
  client: RedisControlClient,
  ranges: SlotRanges,
  placement: KeyPlacement,
): Promise<boolean | null> {
  const request = async (...args: string[]): Promise<readonly RespValue[]> => {
    const reply = await client.request(args);
    return reply.ok && reply.value.type === 'array' ? reply.value.items : [];
  };
  const isInRanges = (key: RespValue): boolean =>
    key.type === 'bulk' && hasSlot(ranges, placement.getKeySlot(key.value));
  await client.connect();
  const [role] = await request('ROLE');
  if (role === undefined || getReplyText(role) !== 'master') return null;
  const keyspace = await client.request(['INFO', 'keyspace']);
  if (!keyspace.ok) return null;
  const info = parseInfo(getReplyText(keyspace.value) ?? '');
  // Each client database other than 0 belongs to one slot as a whole, so only database 0 needs a scan.
  if (listDatabasesInSlots(info, (slot) => hasSlot(ranges, slot)).length > 0) return true;
  for (let cursor = '0'; ;) {
    const [next, page] = await request('SCAN', cursor, 'COUNT', '500');
    if (next === undefined || page?.type !== 'array') return null;
    if (page.items.some(isInRanges)) return true;
    cursor = getReplyText(next) ?? '';
    if (cursor === '0') return false;
  }
}

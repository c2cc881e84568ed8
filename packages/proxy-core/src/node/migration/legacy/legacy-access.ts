import type { NodeAddress } from '@undermoon/cluster-meta';
import { type RespValue, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { hasSlot, keySlot, type SlotRanges } from '@undermoon/slots';
import { findUnaccountedSlots } from './legacy-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import type { MigrationRecord } from '../task-record.ts';
import type { ServerAccess } from '../record-store.ts';

/** Sends a UMCTL command to a proxy. Resolves to `null` if it fails. */
export async function sendUmctl(
  access: ServerAccess,
  address: NodeAddress,
  args: readonly string[],
): Promise<RespValue | null> {
  const client = access.peers.createClient({ ...access, address });
  const reply = await client.call(['UMCTL', ...args]);
  client.destroy();
  return reply.ok ? reply.value : null;
}

/**
 * Scans a master for the keys in the given slots, until `onKeys` returns false. Uses a single connection, because a
 * cursor is only valid for one server process.
 * @returns True if the scan completed.
 */
export async function listKeys(
  access: ServerAccess,
  address: NodeAddress,
  ranges: SlotRanges,
  onKeys: (keys: readonly Buffer[], client: RedisControlClient) => boolean | Promise<boolean>,
): Promise<boolean> {
  const client = access.servers.createClient({ ...access, address });
  const request = async (...args: string[]): Promise<readonly RespValue[]> => {
    const reply = await client.request(args);
    return reply.ok && reply.value.type === 'array' ? reply.value.items : [];
  };
  try {
    await client.connect();
    const [role] = await request('ROLE');
    if (role === undefined || getReplyText(role) !== 'master') return false;
    for (let cursor = '0'; ;) {
      const [next, page] = await request('SCAN', cursor, 'COUNT', '500');
      if (next === undefined || page?.type !== 'array') return false;
      const keys = page.items
        .flatMap((item) => (item.type === 'bulk' ? [item.value] : []))
        .filter((key) => hasSlot(ranges, keySlot(key, 0, key.length)));
      if (!(await onKeys(keys, client))) return false;
      cursor = getReplyText(next) ?? '';
      if (cursor === '0') return true;
    }
  } finally {
    client.destroy();
  }
}

/**
 * Returns the reason why the keys in these slots must not be deleted from the destination server, or `null` if that
 * is safe.
 */
export async function findSweepBlocker(
  access: ServerAccess,
  { ranges, meta }: TaskEnd,
  record: MigrationRecord,
): Promise<string | null> {
  const unaccounted = findUnaccountedSlots(record, ranges);
  if (unaccounted.length === 0) return null;
  const server = meta.dstNodeAddress;
  let blocker = `cannot scan the keys of ${server}: it is unreachable or not a master`;
  const isEmpty = await listKeys(access, server, unaccounted, (keys) => {
    if (keys.length > 0)
      blocker = `${server} may have the only copy of keys in these slots; see docs/guides/upgrade-from-0.6.md`;
    return keys.length === 0;
  });
  return isEmpty ? null : blocker;
}

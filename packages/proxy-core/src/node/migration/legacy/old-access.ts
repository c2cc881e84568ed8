import type { NodeAddress } from '@undermoon/cluster-meta';
import { type RespValue, textOf } from '@undermoon/resp';
import { type ControlCredentials, RedisControlClient } from '@undermoon/resp/node';
import { hasSlot, keySlot, type SlotRanges } from '@undermoon/slots';
import { unexplained } from './old-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import type { MoveRecord } from '../task-record.ts';
import { CheckedClient } from '../checked-client.ts';
import type { ServerAccess } from '../record-store.ts';

/** Sends UMCTL to a proxy. Null: there was no answer. */
export async function askProxy(
  access: ServerAccess & { readonly controlCredentials?: ControlCredentials | null },
  address: NodeAddress,
  words: readonly string[],
): Promise<RespValue | null> {
  const logins = access.controlCredentials;
  const client = new RedisControlClient({ ...access, address, credentials: null, logins });
  const reply = await client.callRaw(['UMCTL', ...words]);
  client.destroy();
  return reply.ok ? reply.value : null;
}

/**
 * Lists the keys of some slots in a master, as long as `take` returns true. True: it got all of them. It uses one
 * connection, because a cursor means nothing to another process.
 */
export async function listKeys(
  access: ServerAccess,
  address: NodeAddress,
  ranges: SlotRanges,
  take: (keys: readonly Buffer[], client: CheckedClient) => boolean | Promise<boolean>,
): Promise<boolean> {
  const client = new CheckedClient({ ...access, address });
  const ask = async (...words: string[]): Promise<readonly RespValue[]> => {
    const reply = await client.request(words);
    return reply.ok && reply.value.type === 'array' ? reply.value.items : [];
  };
  try {
    await client.connect();
    const [role] = await ask('ROLE');
    if (role === undefined || textOf(role) !== 'master') return false;
    for (let cursor = '0'; ;) {
      const [next, page] = await ask('SCAN', cursor, 'COUNT', '500');
      if (next === undefined || page?.type !== 'array') return false;
      const keys = page.items
        .flatMap((item) => (item.type === 'bulk' ? [item.value] : []))
        .filter((key) => hasSlot(ranges, keySlot(key, 0, key.length)));
      if (!(await take(keys, client))) return false;
      cursor = textOf(next) ?? '';
      if (cursor === '0') return true;
    }
  } finally {
    client.destroy();
  }
}

/** Why the keys of these slots in the destination's server must not be deleted; null: they may. */
export async function sweepObstacle(
  access: ServerAccess,
  { ranges, meta }: TaskEnd,
  record: MoveRecord,
): Promise<string | null> {
  const doubted = unexplained(record, ranges);
  if (doubted.length === 0) return null;
  const server = meta.dstNodeAddress;
  let obstacle = `${server} does not list its keys as a master`;
  const isEmpty = await listKeys(access, server, doubted, (keys) => {
    if (keys.length > 0)
      obstacle = `${server} has keys of these slots, which may be the only ones: see docs/guides/upgrade-from-0.6.md`;
    return keys.length === 0;
  });
  return isEmpty ? null : obstacle;
}

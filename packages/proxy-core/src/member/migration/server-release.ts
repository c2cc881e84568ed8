import { formatRelease, parseServerUsage, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ServerAccess } from './record-store.ts';

/** Fetches a server's release, such as `redis 7.0`. Resolves to `null` if the server does not report it in time. */
export async function fetchRelease(
  access: ServerAccess,
  address: NodeAddress,
): Promise<string | null> {
  const client = access.servers.createClient({ ...access, address });
  const reply = await client.call(['INFO', 'server']);
  client.destroy();
  const info = reply.ok ? getReplyText(reply.value) : null;
  return info === null ? null : formatRelease(parseServerUsage(parseInfo(info), null));
}

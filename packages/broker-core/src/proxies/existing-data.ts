import { type ExistingData, type NodeAddress, parseExistingData } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { createProxyClient, type ProxyAccess, sendProxyCommand } from './proxy-command.ts';

const ERASE_TIMEOUT_MS = 8000;

/** Asks a proxy which of these servers may have data to keep. Resolves to `null` if it is down or runs undermoon 0.6.2. */
export async function fetchExistingData(
  proxy: NodeAddress,
  servers: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<readonly ExistingData[] | null> {
  if (servers.length === 0) return [];
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'CHECKDATA', ...servers], access);
  const parsed = reply.ok ? parseExistingData(getReplyText(reply.value) ?? '') : reply;
  return parsed.ok ? parsed.value.filter(({ server }) => servers.includes(server)) : null;
}

/** Asks a proxy for the run IDs of these servers, in their order. One that is unknown is empty or missing. */
export async function fetchRunIds(
  proxy: NodeAddress,
  servers: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<readonly string[]> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'RUNIDS', ...servers], access);
  return (reply.ok && getReplyText(reply.value)?.split(',')) || [];
}

/** Has a proxy erase that data. Resolves to the reason if that fails, and otherwise to `null`. */
export async function eraseServer(
  proxy: NodeAddress,
  server: NodeAddress,
  access: ProxyAccess,
): Promise<string | null> {
  const client = createProxyClient(proxy, access, undefined, ERASE_TIMEOUT_MS);
  const reply = await client.call(['UMCTL', 'ERASE', server]);
  client.destroy();
  return reply.ok ? null : reply.message;
}

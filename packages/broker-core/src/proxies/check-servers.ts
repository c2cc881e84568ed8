import { isUnknownSubcommand, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { type ProxyAccess, sendProxyCommand } from './proxy-command.ts';

/** Asks a proxy why it could not wait for the replicas of these servers. Resolves to `null` if no reason is known. */
export async function checkAcks(
  proxy: NodeAddress,
  servers: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<string | null> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'CHECKACKS', ...servers], access);
  if (reply.ok) return getReplyText(reply.value) || null;
  return isUnknownSubcommand(reply.message) ? `proxy ${proxy} runs undermoon 0.6` : null;
}

/** Asks a proxy why one of these servers would reject a Redis setting. Resolves to `null` if no reason is known. */
export async function checkSetting(
  proxy: NodeAddress,
  setting: readonly [name: string, value: string],
  servers: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<string | null> {
  const args = ['UMCTL', 'CHECKCONFIG', ...setting, ...servers];
  const reply = await sendProxyCommand(proxy, args, access);
  return (reply.ok && getReplyText(reply.value)) || null;
}

/** Asks a proxy for the names of these servers' search indexes. Resolves to `null` if none is known. */
export async function fetchIndexes(
  proxy: NodeAddress,
  servers: readonly NodeAddress[],
  access: ProxyAccess,
): Promise<string | null> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'INDEXES', ...servers], access);
  return (reply.ok && getReplyText(reply.value)) || null;
}

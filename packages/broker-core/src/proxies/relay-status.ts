import { STATUS_COMMANDS, type ProxyReplies, type RelayedReply } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { createProxyClient, type ProxyAccess } from './proxy-command.ts';

/** Fetches a proxy's replies to `STATUS_COMMANDS`. Resolves to `null` unless it accepts the first of them. */
export async function relayStatus(
  proxy: NodeAddress,
  access: ProxyAccess,
): Promise<ProxyReplies | null> {
  const client = createProxyClient(proxy, access);
  const results = await Promise.all(
    STATUS_COMMANDS.map((command) => client.call(command.split(' '))),
  );
  client.destroy();
  if (results[0]?.ok !== true) return null;
  const replies = results.map((result) => (result.ok ? toJson(result.value) : null));
  return Object.fromEntries(
    STATUS_COMMANDS.map((command, index) => [command, replies[index] ?? null]),
  );
}

function toJson(value: RespValue): RelayedReply {
  if (value.type === 'array') return value.items.map(toJson);
  return value.type === 'integer' ? Number(value.value) : getReplyText(value);
}

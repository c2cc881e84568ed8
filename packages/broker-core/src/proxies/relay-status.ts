import type { ProxyReplies, RelayedReply } from '@undermoon/broker-api';
import { STATUS_COMMANDS } from '@undermoon/broker-api/internal';
import { KEY_SCAN_MS_MAX, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { err, type Outcome } from '@undermoon/runtime';
import { createProxyClient, type ProxyAccess } from './proxy-command.ts';

const KEY_REPLY_TIMEOUT_MS = 5000;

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

/** Fetches a proxy's reply to a command that reveals the keys of `cluster`, or the reason why there is none. */
export async function relayKeys(
  proxy: NodeAddress,
  cluster: string,
  command: readonly string[],
  access: ProxyAccess,
): Promise<{ readonly reply: string | null; readonly failure: string | null }> {
  const timeoutMs = KEY_REPLY_TIMEOUT_MS + (command.includes('SCAN') ? KEY_SCAN_MS_MAX : 0);
  const client = createProxyClient(proxy, access, undefined, timeoutMs);
  // A proxy that has just joined may still have the keys of another cluster, and one can leave during a scan.
  const checkCluster = async (): Promise<Outcome<RespValue, string>> => {
    const names = await client.call(['UMCTL', 'LISTCLUSTER']);
    if (!names.ok || String(toJson(names.value)) === cluster) return names;
    return err('FAILED', 'it has not received the metadata of this cluster');
  };
  const before = await checkCluster();
  const result = before.ok ? await client.call(command) : before;
  const after = result.ok ? await checkCluster() : result;
  client.destroy();
  const outcome = after.ok ? result : after;
  if (!outcome.ok) return { reply: null, failure: outcome.message };
  return { reply: getReplyText(outcome.value), failure: null };
}

function toJson(value: RespValue): RelayedReply {
  if (value.type === 'array') return value.items.map(toJson);
  return value.type === 'integer' ? Number(value.value) : getReplyText(value);
}

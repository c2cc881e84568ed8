import type { RedisControlClient } from '@undermoon/resp/node';
import { RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import { findServerCredentials } from '../options/upstream-option.ts';
import { createUpstreamClient } from './server-identity.ts';
import type { SourceContext, Topology } from './topology-source.ts';

// What the proxy sends although no client has, with enough arguments to pass the arity check. K stands for a key.
const ALWAYS = `ping, info, client|id, client|unblock 0, command|info, script|exists 0, script|load 0,
  setrange K -1 0, publish K 0, psubscribe *, slowlog|get`;
const ACROSS_SLOTS = `dump K, restore K 0 0, pttl K, exists K, unlink K, rename K K, lmove K K 0 0,
  smove K K 0, hincrby K 0 K, hgetall K, hdel K 0, memory|usage K, eval 0 0`;
const IN_CLUSTER = 'asking, function|restore 0';
const FOR_SCRIPT_USERS = 'acl|setuser K 0, acl|deluser K, acl|users';

/** Warns about each master on which the proxy logs in as a user that lacks permissions. Never rejects. */
export async function checkPermissions(context: SourceContext, topology: Topology): Promise<void> {
  const { upstream, servers, options } = context;
  const isSplit = topology.kind === 'cluster' || topology.masters.length > 1;
  const lists = [ALWAYS];
  if (isSplit) lists.push(ACROSS_SLOTS);
  if (topology.kind === 'cluster') lists.push(IN_CLUSTER);
  if (topology.kind === 'cluster' && options.upstreamReadFrom !== 'master') lists.push('readonly');
  if (options.upstreamScriptUsers) lists.push(FOR_SCRIPT_USERS);
  const checks = topology.masters.map(async ({ address }) => {
    const login = findServerCredentials(upstream, address) ?? servers.credentials;
    if (login === null) return;
    const client = createUpstreamClient(context, address);
    const missing = await listMissingRules(client, lists.join().split(/,\s*/), isSplit);
    client.destroy();
    if (missing.length === 0) return;
    const fix = `ACL SETUSER ${login.username ?? 'default'} ${[...new Set(missing)].join(' ')}`;
    options.logger.warn({ address, fix }, 'the upstream user lacks permissions');
  });
  await Promise.all(checks);
}

/** ACL DRYRUN is an admin command, but a server also checks what it queues. The transaction is never executed. */
async function listMissingRules(
  client: RedisControlClient,
  probes: readonly string[],
  usesOwnKeys: boolean,
): Promise<readonly string[]> {
  const multi = await client.call(['MULTI']);
  if (!multi.ok) return multi.message.startsWith('NOPERM') ? ['+multi'] : [];
  const rules = probes.map(async (probe) => {
    const args = probe.replaceAll('K', `${RESERVED_KEY_PREFIX}probe`).split(/[ |]/);
    // Unlike `call`, this never reconnects, which would leave the transaction.
    const reply = await client.request(args);
    if (reply.ok || !reply.message.startsWith('NOPERM')) return [];
    if (reply.message.includes(' to run ')) return [`+${probe.split(' ')[0]}`];
    if (/access .*channel/.test(reply.message)) return ['allchannels'];
    return usesOwnKeys ? [`~${RESERVED_KEY_PREFIX}*`] : [];
  });
  return (await Promise.all(rules)).flat();
}

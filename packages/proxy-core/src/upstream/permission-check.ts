// Checks at startup that the proxy's user on the upstream may run the commands that the proxy sends on its own.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import { findServerCredentials } from '../options/upstream-option.ts';
import { removeTag } from '../routing/address-tag.ts';
import { isRejected } from '../sockets/is-rejected.ts';
import { Poller } from './poller.ts';
import { describeFailure, UpstreamClients } from './server-identity.ts';
import { readsFromReplicas, type SourceContext, type Topology } from './topology-source.ts';

// The probes, separated by commas. They are only queued after MULTI and never executed, so their arguments are
// placeholders that pass the arity check. K becomes a reserved key or channel name. `client|id` is the ACL notation for
// CLIENT ID.
const ALWAYS = `ping, info, client|id, client|unblock 0, command|info, script|exists 0, script|load 0,
  setrange K -1 0, publish K 0, psubscribe *, slowlog|get`;
/** Needed to emulate commands whose keys are on several servers, such as RENAME. */
const ACROSS_SLOTS = `dump K, restore K 0 0, pttl K, exists K, unlink K, rename K K, lmove K K 0 0,
  smove K K 0, hincrby K 0 K, hgetall K, hdel K 0, memory|usage K, eval 0 0`;
const IN_CLUSTER = 'asking, function|restore 0';
/** Needed with `upstreamScriptUsers`, to create the ACL users as which scripts run. */
const FOR_SCRIPT_USERS = 'acl|setuser K 0, acl|deluser K, acl|users, acl|whoami, acl|getuser K';

const RETRY = { intervalMs: 5000 };

/** Warns about each master on which the proxy logs in as a user that lacks permissions. */
export class PermissionCheck {
  readonly #context: SourceContext;
  readonly #getTopology: () => Topology;
  readonly #clients: UpstreamClients;
  readonly #poller: Poller;
  /** The masters that need no further check. */
  readonly #checked = new Set<NodeAddress>();
  /** The masters whose failed check has been logged. */
  readonly #failed = new Set<NodeAddress>();

  constructor(context: SourceContext, getTopology: () => Topology) {
    this.#context = context;
    this.#getTopology = getTopology;
    this.#clients = new UpstreamClients(context);
    this.#poller = new Poller(context.options.clock, RETRY, () => this.#checkAll());
  }

  /** Resolves after the first attempt, and retries until every master has been checked. Never rejects. */
  async start(): Promise<void> {
    await this.#checkAll();
    this.#poller.start();
  }

  stop(): void {
    this.#poller.stop();
    this.#clients.retain([]);
  }

  async #checkAll(): Promise<void> {
    const topology = this.#getTopology();
    // `removeTag` gives the configured address, which stays the same when DNS moves it to another server.
    const masters = topology.masters.map(({ address }) => removeTag(address));
    const listUnchecked = () => masters.filter((address) => !this.#checked.has(address));
    await Promise.all(listUnchecked().map((address) => this.#check(address, topology)));
    // Closing a connection discards its transaction.
    this.#clients.retain([]);
    // There may be no master during a failover.
    if (masters.length > 0 && listUnchecked().length === 0) this.#poller.stop();
  }

  async #check(address: NodeAddress, topology: Topology): Promise<void> {
    const { upstream, servers, options } = this.#context;
    const login = findServerCredentials(upstream, address) ?? servers.credentials;
    // Only a configured login is checked.
    if (login === null) return void this.#checked.add(address);
    const probes = listProbes(options, topology);
    const missing = await listMissingRules(this.#clients.get(address), probes, isSplit(topology));
    if (this.#poller.isStopped) return;
    // A server that does not support or allow the check never will. Any other failure is retried.
    if (missing.ok || isRejected(missing)) this.#checked.add(address);
    if (missing.ok && missing.value.length > 0) {
      const fix = `ACL SETUSER ${login.username ?? 'default'} ${missing.value.join(' ')}`;
      options.logger.warn({ address, fix }, 'the upstream user lacks permissions');
    } else if (!missing.ok && !this.#failed.has(address)) {
      this.#failed.add(address);
      const fields = { address, problem: describeFailure(missing) };
      options.logger.warn(fields, 'cannot check the permissions of the upstream user');
    }
  }
}

/** Checks whether the keys are spread over slots or shards, so that cross-slot commands have to be emulated. */
function isSplit({ kind, masters }: Topology): boolean {
  return kind === 'cluster' || masters.length > 1;
}

function listProbes(options: SourceContext['options'], topology: Topology): readonly string[] {
  const lists = [ALWAYS];
  if (isSplit(topology)) lists.push(ACROSS_SLOTS);
  if (topology.kind === 'cluster') lists.push(IN_CLUSTER);
  if (topology.kind === 'cluster' && readsFromReplicas(options)) lists.push('readonly');
  if (options.upstreamScriptUsers) lists.push(FOR_SCRIPT_USERS);
  return lists.join().split(/,\s*/);
}

/**
 * Returns the ACL rules that the login lacks, by queueing the probes in a transaction that is never executed. A server
 * checks the permissions of what it queues, whereas ACL DRYRUN would need admin rights.
 */
async function listMissingRules(
  client: RedisControlClient,
  probes: readonly string[],
  usesOwnKeys: boolean,
): Promise<ControlResult<readonly string[]>> {
  const multi = await client.call(['MULTI']);
  if (!multi.ok)
    return multi.message.startsWith('NOPERM') ? { ok: true, value: ['+multi'] } : multi;
  const requests = probes.map(async (probe) => {
    const args = probe.replaceAll('K', `${RESERVED_KEY_PREFIX}probe`).split(/[ |]/);
    // Unlike `call`, this never reconnects, which would leave the transaction.
    return { probe, reply: await client.request(args) };
  });
  const rules = new Set<string>();
  for (const { probe, reply } of await Promise.all(requests)) {
    if (reply.ok) continue;
    if (reply.code !== 'ERROR_REPLY') return reply;
    // A server checks permissions before it replies with an error such as MOVED, BUSY or OOM.
    if (!reply.message.startsWith('NOPERM')) continue;
    // The text of NOPERM tells whether the command, the channel or the key was denied.
    if (reply.message.includes(' to run ')) rules.add(`+${probe.split(' ')[0]}`);
    else if (/access .*channel/.test(reply.message)) rules.add('allchannels');
    // The proxy creates keys of its own only to emulate cross-slot commands.
    else if (usesOwnKeys) rules.add(`~${RESERVED_KEY_PREFIX}*`);
  }
  return { ok: true, value: [...rules] };
}

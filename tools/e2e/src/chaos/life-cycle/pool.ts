import { createCluster, findBlocker, getStatus } from '@undermoon/admin';
import { CLUSTER_DEFAULTS, getReplicaState } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import { type RawClient, within } from '@undermoon/testkit';
import { type Dial, dialPlain } from '../../databases.ts';
import { ChaosCluster } from '../chaos-cluster.ts';
import type { DataHost } from '../data-host.ts';
import { Network, ZONE_ROUND_TRIP_MS } from '../network.ts';
import type { LabSecurity } from '../security.ts';
import { getNameKey, type Login, MARKED_SLOTS } from './application.ts';
import {
  type Activity,
  countActivity,
  getHost,
  type HostReport,
  type Layout,
  type Observation,
  type ServedRange,
} from './judges.ts';
import { type ListedRange, parseNodes, parseShards, parseSlots } from './node-tables.ts';
import type { LifeCyclePlan } from './plan.ts';

const TIMEOUT_MS = 10_000;

/** The hosts of both clusters, and the observations that the judges need. */
export class Pool {
  readonly lab: ChaosCluster;
  /** The result of the last `fetchLayout`. */
  layout: Layout = { hosts: [], shards: [] };
  readonly #plan: LifeCyclePlan;
  /** The first cluster that each proxy has been in. */
  readonly #firstClusters = new Map<string, string>();
  readonly #connections = new Map<RawClient, { readonly host: string; readonly cluster: string }>();
  /** How much of each server's log has been counted. */
  readonly #logOffsets = new Map<string, number>();

  constructor(plan: LifeCyclePlan, security: LabSecurity | undefined) {
    const { clusters, spare, threads, timeouts } = plan;
    this.#plan = plan;
    this.lab = new ChaosCluster(new Network({ roundTripMs: ZONE_ROUND_TRIP_MS }), {
      ...clusters[0],
      layout: 'shards',
      hosts: [...clusters.flatMap(({ hosts }) => hosts), spare],
      durability: CLUSTER_DEFAULTS.durability,
      threads,
      timeouts,
      security,
    });
  }

  async start(): Promise<void> {
    const { lab } = this;
    const unregistered = [...lab.dataHosts];
    await lab.startProcesses();
    for (const { name, hosts, shards, replicas } of this.#plan.clusters) {
      await lab.register(unregistered.splice(0, hosts.length));
      await createCluster({
        ...lab.admin(),
        cluster: name,
        shards,
        replicas,
        durability: lab.options.durability,
      });
      const login = this.getLogin(name);
      if (login)
        await lab.client.setUser(name, login.username, {
          rules: ['on', `>${login.password}`, '~*', '&*', '+@all'],
        });
    }
    await lab.register(unregistered);
  }

  /** Returns the login of a cluster's stock clients, if they need one. */
  getLogin(cluster: string): Login | undefined {
    const { security } = this.lab.options;
    return (
      security && { username: cluster, password: `${cluster}-password`, tls: { ca: security.ca } }
    );
  }

  getDataHost(ip: string): DataHost {
    return requireDefined(this.lab.dataHosts.find(({ host }) => host.ip === ip));
  }

  listMembers(name: string): string[] {
    return this.layout.hosts.flatMap(({ host, cluster }) => (cluster === name ? host : []));
  }

  /** For the clients that try every host: connects only to members of a cluster, and disconnects from those that leave. */
  dialMembers(cluster: string): Dial {
    return async (address, timeoutMs) => {
      const host = getHost(address);
      if (!this.listMembers(cluster).includes(host))
        throw new Error(`${host} is not in ${cluster}`);
      const client = await this.lab.dial(address, timeoutMs);
      this.#connections.set(client, { host, cluster });
      void client.closed.then(() => this.#connections.delete(client));
      return client;
    };
  }

  async fetchLayout(): Promise<Layout> {
    const { proxies, clusters, failedProxies, failures } = await this.lab.client.topology();
    this.layout = {
      hosts: [...proxies].map(
        ([address, { cluster, nodeAddresses, replicaAddress, isDrained }]) => {
          let state: Layout['hosts'][number]['state'] = isDrained ? 'drained' : 'ok';
          if (failures.has(address)) state = 'reported';
          if (failedProxies.has(address)) state = 'failed';
          if (cluster !== null) getOrCreate(this.#firstClusters, address, () => cluster);
          return {
            host: getHost(address),
            cluster,
            firstCluster: this.#firstClusters.get(address),
            servers: nodeAddresses,
            hasReplicaPort: replicaAddress !== null,
            state,
          };
        },
      ),
      shards: [...clusters].flatMap(([cluster, { shards, migrations, plannedShards }]) =>
        shards.map(({ id, master, servers, sync, formerReplica }) => ({
          cluster,
          id,
          master,
          servers: servers.map(({ address }) => address),
          inSync: servers.flatMap(({ address }) =>
            address !== master && getReplicaState(sync, address) === 'in-sync' ? address : [],
          ),
          isChanging: migrations.length > 0 || (plannedShards ?? formerReplica) !== undefined,
        })),
      ),
    };
    for (const [client, { host, cluster }] of this.#connections)
      if (!this.listMembers(cluster).includes(host)) await client.close();
    return this.layout;
  }

  /** Returns what each server has logged since the last call. */
  takeActivity(): Map<string, Activity> {
    const activity = new Map<string, Activity>();
    for (const { address, log } of this.lab.servers) {
      activity.set(address, countActivity(log.slice(this.#logOffsets.get(address))));
      this.#logOffsets.set(address, log.length);
    }
    return activity;
  }

  /** Fetches the clusters whose lists each server has. */
  async fetchStoredClusters(): Promise<Map<string, string[]>> {
    const stored = new Map<string, string[]>();
    for (const { address } of this.lab.servers) {
      const keys = await query(this.lab.dial, address, ['KEYS', '*}orders:*']);
      if (keys.type !== 'array')
        throw new Error(`cannot list the keys of ${address}: ${formatReply(keys)}`);
      stored.set(address, [
        ...new Set(keys.items.map((key) => formatReply(key).replace(/.*:/, ''))),
      ]);
    }
    return stored;
  }

  /** Asks `status` and every host but the absent one. */
  async observe(absent: string | null): Promise<Omit<Observation, 'failingClients'>> {
    const layout = await this.fetchLayout();
    const status = await getStatus(this.lab.admin());
    // The node tables of a cluster are mostly equal, so each entry is tried once.
    const reads = new Map<string, Promise<RespValue>>();
    const running = layout.hosts.filter(({ host }) => host !== absent);
    return {
      layout,
      absent,
      hosts: await Promise.all(
        running.map(({ host, firstCluster = null }) => this.#inspect(host, firstCluster, reads)),
      ),
      problems: status.problems
        .filter(({ severity }) => severity !== 'info')
        .map(({ subject, message, access }) => ({
          subject,
          message,
          isOutage: access !== undefined,
        })),
      unhealthy: new Map(
        status.clusters.flatMap(({ name }) => {
          // These describe the last 30 seconds, and not the present.
          const blocker = findBlocker(status, name, { codes: ['CLIENTS_WAITING'] });
          return blocker === null ? [] : [[name, blocker]];
        }),
      ),
    };
  }

  async #inspect(
    host: string,
    cluster: string | null,
    reads: Map<string, Promise<RespValue>>,
  ): Promise<HostReport> {
    const { dial, options } = this.lab;
    const data = this.getDataHost(host);
    const [ready, names, slots, nodes, shards, sentinel] = await Promise.all([
      dialPlain(data.getAddress('ready'), TIMEOUT_MS).catch(() => null),
      query(dial, data.standaloneAddress, ['MGET', ...MARKED_SLOTS.map(getNameKey)]),
      query(dial, data.proxyAddress, ['CLUSTER', 'SLOTS']),
      query(dial, data.proxyAddress, ['CLUSTER', 'NODES']),
      query(dial, data.proxyAddress, ['CLUSTER', 'SHARDS']),
      query(options.security?.dialTls ?? dial, data.getAddress('sentinel'), [
        'SENTINEL',
        'GET-MASTER-ADDR-BY-NAME',
        cluster ?? '',
      ]),
    ]);
    await ready?.close();
    const [name = null, ...otherNames] = new Set(getReplyItems(names).map(getReplyText));
    const readAll = (ranges: readonly ListedRange[]) =>
      Promise.all(ranges.map((range) => readRange(dial, range, `${cluster}`, reads)));
    const { ranges, connected } = parseNodes(nodes);
    return {
      host,
      isReady: ready !== null,
      serves: otherNames.length === 0 ? name : null,
      table: await readAll(parseSlots(slots)),
      otherTables: {
        'CLUSTER NODES': await readAll(ranges),
        'CLUSTER SHARDS': await readAll(parseShards(shards)),
      },
      connected,
      sentinelAnswer: getReplyItems(sentinel).map(getReplyText)[0] ?? null,
    };
  }
}

/** Reads from every node of a range, near both ends, because it can span several shards. */
async function readRange(
  dial: Dial,
  { start, end, addresses }: ListedRange,
  cluster: string,
  reads: Map<string, Promise<RespValue>>,
): Promise<ServedRange> {
  // A range can be too short to have a marked slot. Its nodes must then reply that the key does not exist.
  const marked = MARKED_SLOTS.filter((slot) => start <= slot && slot <= end);
  const nodes = addresses.map(async (address, index) => {
    for (const slot of [marked[0] ?? start, marked.at(-1) ?? start]) {
      const commands = [[index === 0 ? 'READWRITE' : 'READONLY'], ['GET', getNameKey(slot)]];
      const reply = await getOrCreate(reads, `${address} ${commands.join()}`, () =>
        query(dial, address, ...commands),
      );
      const isRight = marked.length === 0 ? reply.type !== 'error' : formatReply(reply) === cluster;
      if (!isRight) return { address, reply: formatReply(reply) };
    }
    return { address, reply: cluster };
  });
  return { slots: end - start + 1, nodes: await Promise.all(nodes) };
}

/** Sends commands on a new connection, and returns the last reply. A failed connection becomes an error reply. */
async function query(
  dial: Dial,
  address: string,
  ...commands: readonly (readonly string[])[]
): Promise<RespValue> {
  try {
    await using client = await dial(address, TIMEOUT_MS);
    const replies = Promise.all(commands.map((args) => client.command(...args)));
    return requireDefined((await within('a reply', replies, TIMEOUT_MS)).at(-1));
  } catch (error) {
    return { type: 'error', value: String(error) };
  }
}

function formatReply(reply: RespValue): string {
  return 'value' in reply ? String(reply.value) : reply.type;
}

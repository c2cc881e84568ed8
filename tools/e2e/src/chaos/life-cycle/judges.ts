// The four checks of the life-cycle test. Each takes observations and returns the violations. A host is named by its IP address.
import { HOST_PORTS } from '@undermoon/cluster-meta';
import type { Counts } from '../shapes.ts';
import { FLAPS, type LifeEvent } from './plan.ts';

/** The broker's view of the pool. */
export interface Layout {
  readonly hosts: readonly {
    readonly host: string;
    readonly cluster: string | null;
    /** The first cluster that the test has seen it in. */
    readonly firstCluster?: string | undefined;
    readonly servers: readonly string[];
    readonly hasReplicaPort: boolean;
    readonly state: 'ok' | 'failed' | 'reported' | 'drained';
  }[];
  readonly shards: readonly ShardLayout[];
}

export interface ShardLayout {
  readonly cluster: string;
  readonly id: number;
  readonly master: string;
  /** The preferred master is the first. */
  readonly servers: readonly string[];
  readonly inSync: readonly string[];
  /** Its cluster is changing its shape, or it still reserves a former replica. */
  readonly isChanging: boolean;
}

export function getHost(address: string): string {
  return address.replace(/:\d+$/, '');
}

/** Convergence: each of the `servers` that exist is a member or a usable spare, and every shard has its replicas. */
export function judgeConvergence(
  { hosts, shards }: Layout,
  servers: readonly string[],
  desired: ReadonlyMap<string, Counts>,
): string[] {
  const registered = new Set(hosts.flatMap((host) => host.servers));
  const problems = servers
    .filter((each) => !registered.has(each))
    .map((each) => `${each} is no longer registered`);
  for (const { host, state, hasReplicaPort } of hosts) {
    if (state !== 'ok') problems.push(`${host} is ${state}`);
    if (!hasReplicaPort) problems.push(`the replica port of ${host} is no longer registered`);
  }
  for (const [name, counts] of desired) {
    const own = shards.filter(({ cluster }) => cluster === name);
    if (own.length !== counts.shards)
      problems.push(`${name} has ${own.length} of ${counts.shards} shards`);
    for (const { id, servers: members, inSync, isChanging } of own) {
      if (isChanging) problems.push(`shard ${id} of ${name} is still changing`);
      if (members.length - 1 !== counts.replicas || inSync.length !== counts.replicas)
        problems.push(
          `shard ${id} of ${name} has ${members.length - 1} of ${counts.replicas} replicas, ${inSync.length} in sync`,
        );
    }
  }
  return problems;
}

/** What a stock client has seen so far. */
export interface ClientReport {
  readonly name: string;
  readonly cluster: string;
  /** The clusters whose data it has reached. */
  readonly reached: readonly string[];
}

/**
 * Isolation: no client reaches another cluster's data, and no server of a shard has any.
 * @param stored The clusters whose keys each server has.
 */
export function judgeIsolation(
  { shards }: Layout,
  clients: readonly ClientReport[],
  stored: ReadonlyMap<string, readonly string[]>,
): string[] {
  const servers = shards.flatMap(({ cluster, servers: members }) =>
    members.map((name) => ({ name, cluster, reached: stored.get(name) ?? [] })),
  );
  return [...clients, ...servers].flatMap(({ name, cluster, reached }) =>
    reached
      .filter((other) => other !== cluster)
      .map((other) => `${name} of ${cluster} has data of ${other}`),
  );
}

/** What a Redis server has logged. */
export interface Activity {
  readonly promotions: number;
  /** Those that it has received. */
  readonly fullSyncs: number;
}

/** Reads a log of Redis or Valkey. Unlike the counters in INFO, it survives restarts. */
export function countActivity(log: string): Activity {
  return {
    promotions: log.match(/(?:MASTER|PRIMARY) MODE enabled/g)?.length ?? 0,
    fullSyncs: log.match(/Full resync from (?:master|primary)/g)?.length ?? 0,
  };
}

/** A `+switch-master` event, or a difference between the answers before and after a step. */
export interface SentinelChange {
  readonly cluster: string;
  readonly from: string;
  readonly to: string;
}

/** An event, and all that happened from the end of the previous one until the pool had settled again. */
export interface Step {
  readonly event: LifeEvent;
  /** The host that failed or was drained. */
  readonly target: string | null;
  readonly before: Layout;
  readonly after: Layout;
  /** By server. */
  readonly activity: ReadonlyMap<string, Activity>;
  readonly sentinelChanges: readonly SentinelChange[];
}

/** Calm: the event explains every promotion, full sync and change of the Sentinel answer. */
export function judgeCalm(step: Step): string[] {
  const problems: string[] = [];
  for (const [server, activity] of step.activity) {
    const { min, max } = getExpectedActivity(step, server);
    for (const name of ['promotions', 'fullSyncs'] as const) {
      if (activity[name] < min[name] || activity[name] > max[name])
        problems.push(
          `${server} has logged ${activity[name]} ${name}, but the event explains ${min[name]} to ${max[name]}`,
        );
    }
  }
  for (const { cluster, from, to } of step.sentinelChanges) {
    // Clients leave a host that fails or is drained, and do not follow it back. Only scaling spreads them again.
    if (cluster !== step.event.cluster || from !== (step.target ?? from))
      problems.push(`the Sentinel answer for ${cluster} changed from ${from} to ${to}`);
  }
  return problems;
}

function isSameShard(a: ShardLayout | undefined, b: ShardLayout | undefined): boolean {
  return a?.cluster === b?.cluster && a?.id === b?.id;
}

function isAffected({ event, target, before }: Step, shard: ShardLayout): boolean {
  if (target === null) return shard.cluster === event.cluster;
  const earlier = before.shards.find((each) => isSameShard(each, shard));
  return earlier?.servers.some((server) => getHost(server) === target) === true;
}

/** The minimum shows that the logs are understood. */
function getExpectedActivity(step: Step, server: string): Record<'min' | 'max', Activity> {
  const { event, target } = step;
  const [from, to] = [step.before, step.after].map(({ shards }) =>
    shards.find(({ servers }) => servers.includes(server)),
  );
  const none = { promotions: 0, fullSyncs: 0 };
  if (![from, to].some((shard) => shard && isAffected(step, shard)))
    return { min: none, max: none };
  const times = event.kind === 'flapping' ? FLAPS : 1;
  const restarts = getHost(server) === target && event.kind !== 'drain' ? times : 0;
  // A flapping host gets no masters back between its failures.
  const masterLosses = from && getHost(from.master) === target ? 1 : 0;
  const hasMoved = !isSameShard(from, to);
  const hasJoined = hasMoved && to !== undefined;
  // A replica that leaves its shard is detached, which it logs as a promotion.
  const hasLeft = hasMoved && from !== undefined;
  const isNewMaster = to?.master === server && (hasMoved || from?.master !== server);
  return {
    min: {
      promotions: Number(isNewMaster && !hasMoved),
      fullSyncs: Number(hasJoined && !isNewMaster),
    },
    max: {
      promotions: Math.max(masterLosses, Number(isNewMaster) + Number(hasLeft)),
      fullSyncs: restarts + Number(hasJoined),
    },
  };
}

/** A range of a node table: its master and then its replicas, with their replies to reads of the cluster's name. */
export interface ServedRange {
  readonly slots: number;
  readonly nodes: readonly { readonly address: string; readonly reply: string }[];
}

/** What a running host says about itself, and what clients get from it. */
export interface HostReport {
  readonly host: string;
  /** Its ready port is open. */
  readonly isReady: boolean;
  /** The cluster whose data its standalone port returns for every shard, or `null`. */
  readonly serves: string | null;
  /** Its CLUSTER SLOTS. */
  readonly table: readonly ServedRange[];
  /** Its CLUSTER NODES and CLUSTER SHARDS, by name. They can list a replica under only one master. */
  readonly otherTables: Readonly<Record<string, readonly ServedRange[]>>;
  /** The addresses that its CLUSTER NODES does not flag as failed, with or without slots. */
  readonly connected: readonly { readonly address: string; readonly isMaster: boolean }[];
  /** The host that its Sentinel port names, or `null`. */
  readonly sentinelAnswer: string | null;
}

export interface Observation {
  readonly layout: Layout;
  /** The host that is down, or `null`. */
  readonly absent: string | null;
  readonly hosts: readonly HostReport[];
  /** The problems in `status` that are more than information. */
  readonly problems: readonly {
    readonly subject: string;
    readonly message: string;
    readonly isOutage: boolean;
  }[];
  /** The clusters that `status` does not call healthy, with the reason. */
  readonly unhealthy: ReadonlyMap<string, string>;
  /** The stock clients that have a running member among their first addresses, and whose commands fail. */
  readonly failingClients: readonly string[];
}

const SLOT_COUNT = 16_384;

/** Truth: while every shard has a master, clients are served, and the node tables, the ready ports and `status` say so. */
export function judgeTruth(observation: Observation): string[] {
  const { layout, absent, hosts, problems, unhealthy, failingClients } = observation;
  const violations = [
    ...failingClients,
    ...hosts.flatMap((report) =>
      judgeHost(observation, report).map((text) => `${report.host}: ${text}`),
    ),
    ...problems
      .filter(({ isOutage }) => isOutage)
      .map(({ message }) => `status reports an outage: ${message}`),
  ];
  if (absent !== null && !problems.some(({ subject }) => getHost(subject) === absent))
    violations.push(`status does not name ${absent}, which is down`);
  for (const name of new Set(layout.shards.map(({ cluster }) => cluster))) {
    const lacksServer = layout.shards.some(
      ({ cluster, servers }) =>
        cluster === name && servers.some((each) => getHost(each) === absent),
    );
    const isIntact = layout.hosts.every(({ cluster, state }) => cluster !== name || state === 'ok');
    if (lacksServer && !unhealthy.has(name))
      violations.push(`status calls ${name} healthy without ${absent}`);
    if (isIntact && unhealthy.has(name))
      violations.push(`status calls ${name} unhealthy: ${unhealthy.get(name)}`);
  }
  return violations;
}

function judgeHost({ layout, hosts, absent }: Observation, report: HostReport): string[] {
  const { host, isReady, serves, table, sentinelAnswer } = report;
  const own = layout.shards.find(({ servers }) => servers.some((each) => getHost(each) === host));
  // A host that has left its cluster must still work as a seed.
  const cluster = own?.cluster ?? layout.hosts.find((each) => each.host === host)?.firstCluster;
  if (cluster === undefined) {
    if (serves !== null) return [`it is unassigned, but serves ${serves}`];
    return isReady ? ['it is ready, but serves no clients'] : [];
  }
  const problems: string[] = [];
  if (serves !== cluster) problems.push(`its standalone port does not serve ${cluster}`);
  if (own && !isReady) problems.push('its ready port is closed');
  if (hosts.find((each) => each.host === sentinelAnswer)?.serves !== cluster)
    problems.push(`its Sentinel port names ${sentinelAnswer}, which does not serve ${cluster}`);
  const replicasMin = Math.min(
    ...layout.shards.flatMap((shard) => (shard.cluster === cluster ? shard.inSync.length : [])),
  );
  for (const { nodes } of table) {
    if (nodes.length <= replicasMin)
      problems.push(`its node table omits a replica of ${nodes[0]?.address}`);
  }
  for (const [name, ranges] of Object.entries({ 'node table': table, ...report.otherTables })) {
    const slots = ranges.reduce((sum, range) => sum + range.slots, 0);
    if (slots !== SLOT_COUNT) problems.push(`its ${name} has ${slots} slots`);
    for (const { address, reply } of ranges.flatMap(({ nodes }) => nodes))
      if (reply !== cluster) problems.push(`its ${name} lists ${address}, which replies ${reply}`);
  }
  for (const { address, isMaster } of report.connected) {
    if (getHost(address) === absent)
      problems.push(`it lists ${address}, which is down, as connected`);
    if (!address.endsWith(`:${isMaster ? HOST_PORTS.proxy : HOST_PORTS.replica}`))
      problems.push(`it lists ${address} in the wrong role`);
  }
  return problems;
}

// Draws a pool of hosts with two clusters, and its history.
import { DEFAULT_FAILURE_TIMEOUT_MS } from '@undermoon/cluster-meta';
import { type SeededRandom, seededRandom } from '@undermoon/testkit';
import type { Timeouts } from '../data-host.ts';
import { type Counts, SERVERS_MAX, THREAD_COUNTS } from '../shapes.ts';

/** Something that happens to a host that has a master. */
export interface HostEvent {
  /**
   * With `failure`, the host returns as soon as its shards have failed over. `flapping` repeats that `FLAPS` times. With
   * `absence`, it stays away until it is marked as failed, which replaces its servers if there are free ones.
   */
  readonly kind: 'failure' | 'flapping' | 'absence' | 'drain';
  readonly cluster: string;
  /** Selects the host by its master, modulo the number of shards. */
  readonly shard: number;
  /** The host loses power, so that its peers get no reset. */
  readonly isSilent?: boolean;
  readonly losesFiles?: boolean;
  /** The coordinators move the masters back afterwards. Otherwise the test requests that, which saves five replacement delays. */
  readonly awaitsBalance?: boolean;
}

/** Sets the number of shards, or of replicas per shard. */
export interface ScalingEvent {
  readonly kind: 'shards' | 'replicas';
  readonly cluster: string;
  readonly count: number;
}

export type LifeEvent = HostEvent | ScalingEvent;

export interface ClusterPlan extends Counts {
  readonly name: string;
  /** The number of servers on each host that is registered just before the cluster is created. */
  readonly hosts: readonly number[];
}

export interface LifeCyclePlan {
  readonly title: string;
  readonly clusters: readonly [ClusterPlan, ClusterPlan];
  /** The number of servers on the spare host. */
  readonly spare: number;
  readonly threads: number;
  /** TLS and passwords, with a separate user for the stock clients of each cluster. */
  readonly isSecure: boolean;
  readonly timeouts: Timeouts;
  readonly events: readonly LifeEvent[];
}

export const FLAPS = 3;

/** A shorter failure timeout would turn the stalls of a busy machine into failovers that the history does not explain. */
const TIMEOUTS: Timeouts = {
  failureTimeoutMs: DEFAULT_FAILURE_TIMEOUT_MS,
  replacementDelayMs: 8000,
  returnAfterMs: 1000,
};

/** A host with three servers is replaced, and returns as a spare. */
export const SHORT_PLAN: LifeCyclePlan = {
  title: 'short history',
  clusters: [
    { name: 'shop', shards: 1, replicas: 1, hosts: [3, 3] },
    { name: 'blog', shards: 1, replicas: 0, hosts: [1] },
  ],
  spare: 1,
  threads: 1,
  isSecure: false,
  timeouts: { ...TIMEOUTS, replacementDelayMs: 1000 },
  events: [{ kind: 'absence', cluster: 'shop', shard: 0 }],
};

/** Plans a history in which each of the `cycles` has every kind of event. */
export function planLifeCycle(seed: number, cycles: number = 1): LifeCyclePlan {
  const random = seededRandom(seed);
  // Any five consecutive seeds have every size of host, and 0 stands for unequal ones.
  const servers = seed % (SERVERS_MAX + 1);
  const drawHosts = (length: number): number[] =>
    servers === 0
      ? shuffle(random, [1, 2, 3, 4]).slice(0, length)
      : Array.from({ length }, () => servers);
  const [shopHosts, blogHosts] = [drawHosts(servers === 1 ? 4 : 3), drawHosts(3)];
  const shop = {
    name: 'shop',
    shards: servers === 0 ? 3 : servers + 1,
    replicas: 1,
    hosts: shopHosts,
  };
  const blog = { name: 'blog', shards: Math.min(2, ...blogHosts), replicas: 2, hosts: blogHosts };
  return {
    title: `seed ${seed}`,
    clusters: [shop, blog],
    spare: Math.max(...shopHosts, ...blogHosts),
    threads: random.fork('threads').pick(THREAD_COUNTS),
    isSecure: random.fork('security').chance(0.5),
    timeouts: TIMEOUTS,
    events: Array.from({ length: cycles }, () => planCycle(random, shop, blog)).flat(),
  };
}

/** A cycle starts with an absence, while there is still a spare. Each cluster shrinks before it grows, to make room. */
function planCycle(random: SeededRandom, shop: ClusterPlan, blog: ClusterPlan): LifeEvent[] {
  const draw = (
    kind: HostEvent['kind'],
    { name, shards } = random.pick([shop, blog]),
  ): HostEvent => ({
    kind,
    cluster: name,
    shard: random.int(shards),
    awaitsBalance: random.chance(0.2),
  });
  const [first, second] = shuffle(random, [shop, blog]);
  const losesFiles = random.chance(0.5);
  const others = shuffle<LifeEvent>(random, [
    { ...draw('absence', second), isSilent: random.chance(0.3), losesFiles: !losesFiles },
    { ...draw('failure'), isSilent: random.chance(0.5), losesFiles: random.chance(0.5) },
    draw('flapping'),
    draw('drain'),
  ]);
  for (const [kind, { name: cluster, [kind]: count }] of [
    ['shards', shop],
    ['replicas', blog],
  ] as const) {
    const index = random.int(others.length + 1);
    others.splice(index, 0, { kind, cluster, count });
    others.splice(random.int(index + 1), 0, { kind, cluster, count: count - 1 });
  }
  return [{ ...draw('absence', first), losesFiles }, ...others];
}

function shuffle<T>(random: SeededRandom, items: readonly T[]): T[] {
  const rest = [...items];
  return items.flatMap(() => rest.splice(random.int(rest.length), 1));
}

export function formatPlan({ title, clusters, spare, threads, isSecure }: LifeCyclePlan): string {
  const hosts = clusters.map((cluster) => `${cluster.name} ${cluster.hosts.join('+')}`).join(', ');
  return `${title}: servers ${hosts}, spare ${spare}; threads ${threads}; ${isSecure ? 'TLS and passwords' : 'no TLS'}`;
}

export function formatEvent(event: LifeEvent): string {
  if ('count' in event) return `${event.cluster}: set ${event.kind} to ${event.count}`;
  return `${event.cluster}: ${event.isSilent ? 'silent ' : ''}${event.kind}${event.losesFiles ? ', files lost' : ''}`;
}

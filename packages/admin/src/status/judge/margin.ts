import type { ControlMember } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';
import { groupBy, nameSome } from '@undermoon/runtime';

import {
  findLinkRisks,
  listCutOffHosts,
  withoutCutOffSpares,
  type LinkRisk,
} from './link-margin.ts';
import { findHostName, listBrokenLinks } from './links.ts';
import { sum } from '../collect/rates.ts';
import { getShape, listServers, listShards, type Shard } from './shards.ts';
import { nameShards } from '../describe/shard-texts.ts';
import { describeSharedMachine, isSimulated, mergeSharedHosts } from './shared-machines.ts';
import type { Snapshot } from '../snapshot.ts';
import { findUnusableSpares, listIrreplaceable, listFreeServers } from './spares.ts';
import { listUnwitnessedShards } from './witnesses.ts';

/** The redundancy of one kind of component. */
export interface ComponentMargin {
  readonly kind: ControlMember['kind'] | 'replica' | 'spare';
  /** How many of `total` are running. Replicas must also be in sync. Spares must be usable. */
  readonly up: number;
  readonly total: number;
  /** The hosts that it cannot lose. For `spare`, those that the free servers could not replace, which is not an outage. */
  readonly criticalHosts: readonly string[];
  /** It works now, and would after the failure of any one host. */
  readonly isRedundant: boolean;
}

/** What could fail now without an outage of slots or of automatic failover. */
export interface Margin {
  /** Why the failure of one host could cause an outage, or `null` if any one may fail. */
  readonly risk: string | null;
  /** Any this many hosts can fail together without an outage, from 0 to 2. */
  readonly toleratedHostFailures: number;
  /** The answer, with one sentence for each finding, including missing spares. It starts in lower case and has no final period. */
  readonly summary: string;
  /** Without those that the installation does not use or the broker does not track. */
  readonly components: readonly ComponentMargin[];
}

const CONSEQUENCES = {
  etcd: 'etcd without a quorum',
  broker: 'no broker',
  coordinator: 'too few coordinators',
  replica: 'a shard without an in-sync copy',
};

/**
 * Determines what could fail now without an outage. Everything on one host is assumed to fail together. Broken links
 * and wrong clocks count as far as the broker has found them.
 * @returns `null` if that is unknown: the broker is impaired, or a token or password is insufficient.
 */
export function findMargin(observed: Snapshot): Margin | null {
  const snapshot = mergeSharedHosts(observed);
  const { controlPlane, unreadiness, differences, proxies } = snapshot;
  const isLocked = proxies.some((proxy) =>
    [proxy, ...proxy.nodes].some((each) => each.requiresAuth),
  );
  if (!controlPlane || unreadiness !== null || differences.length > 0 || isLocked) return null;
  const { members, failureQuorum, usesSpares } = controlPlane;
  const cutOff = listCutOffHosts(snapshot);
  // The components that the failure of two hosts could take down.
  const fragile: (keyof typeof CONSEQUENCES)[] = [];
  const control = (['etcd', 'broker', 'coordinator'] as const).flatMap((kind) => {
    const own = members.filter((member) => member.kind === kind);
    if ((kind === 'etcd' ? own : members).length === 0) return [];
    const needed = { etcd: Math.floor(own.length / 2) + 1, broker: 1, coordinator: failureQuorum }[
      kind
    ];
    const hosts = own
      .filter(({ isUp }) => isUp)
      .map(({ host }) => findHostName(proxies, host))
      .filter((host) => !cutOff.includes(host));
    const critical = hosts.filter((host) => hosts.filter((each) => each !== host).length < needed);
    const sizes = [...groupBy(hosts, (host) => host).values()].map(({ length }) => length);
    if (sum(sizes.toSorted((a, b) => b - a).slice(2)) < needed) fragile.push(kind);
    return toComponent(kind, hosts.length, own.length, critical, hosts.length >= needed);
  });
  const shards = listShards(proxies);
  const spares = usesSpares ? [assessSpares(withoutCutOffSpares(snapshot))] : [];
  const linkRisks = findLinkRisks(snapshot);
  const components = [...control, assessReplicas(snapshot, shards), ...spares].map((component) =>
    addRisks(component, linkRisks),
  );
  const bare = snapshot.clusters.filter((name) => getShape(snapshot, name).replicas === 0);
  const replicated = shards.filter(({ cluster }) => !bare.includes(cluster));
  const copiesAndSpares = [assessReplicas(snapshot, replicated), ...spares];
  const { risks, notes } = describeWeaknesses([...control, ...copiesAndSpares], snapshot);
  const caches = bare.filter((name) => listUnwitnessedShards(snapshot, name)?.length === 0);
  const describe = (name: ClusterName): string => describeBareCluster(snapshot, name);
  const exposed = bare.filter((name) => !caches.includes(name));
  const risk =
    joinSentences([...exposed.map(describe), ...risks, ...describeLinkRisks(linkRisks)]) || null;
  notes.unshift(...describeSharedMachine(snapshot), ...caches.map(describe));
  if (risk !== null) {
    return { risk, toleratedHostFailures: 0, summary: joinSentences([risk, ...notes]), components };
  }
  const copies = Math.min(...shards.map((shard) => listCopyHosts(shard).length));
  const hasThreeCopies = shards.length > 0 && copies > 2;
  const isIntact = fragile.length === 0 && listBrokenLinks(snapshot).length === 0;
  const toleratedHostFailures = hasThreeCopies && isIntact ? 2 : 1;
  const parts = [
    `any ${toleratedHostFailures === 2 ? 'two hosts' : 'one host'} can fail without an outage`,
  ];
  if (hasThreeCopies && fragile.length > 0) {
    const effects = new Intl.ListFormat('en').format(fragile.map((kind) => CONSEQUENCES[kind]));
    parts.push(`the data survives the loss of two, but that could leave ${effects}`);
  }
  const strict = shards.find(
    (shard) =>
      getShape(snapshot, shard.cluster).isStrict &&
      listCopyHosts(shard).length - toleratedHostFailures < 2,
  );
  if (strict)
    parts.push(
      `cluster ${strict.cluster} (replicated_strict) could then reject writes until a replica is in sync`,
    );
  return { risk, toleratedHostFailures, summary: joinSentences([...parts, ...notes]), components };
}

function joinSentences([first = '', ...others]: readonly string[]): string {
  return [first, ...others.map((text) => text.charAt(0).toUpperCase() + text.slice(1))].join('. ');
}

/** Says what it means that a cluster has no replicas. */
export function describeBareCluster(snapshot: Snapshot, cluster: ClusterName): string {
  const shards = listUnwitnessedShards(snapshot, cluster);
  const subject = `cluster ${cluster} has no replicas`;
  if (shards === null) return `${subject}, so none of its hosts can fail without an outage`;
  return shards.length === 0
    ? `${subject}, so it recreates the shards of a lost host without their data`
    : `${subject}, and no witness for ${nameShards(shards)}, so losing such a master is an outage`;
}

function describeWeaknesses(
  components: readonly ComponentMargin[],
  snapshot: Snapshot,
): Record<'risks' | 'notes', string[]> {
  const weak = components
    .filter(({ isRedundant }) => !isRedundant)
    .map(({ kind, criticalHosts }) => ({ kind, hosts: nameAlternatives(criticalHosts) }));
  const risks = [...groupBy(weak, ({ hosts }) => hosts)].flatMap(([hosts, group]) => {
    if (hosts !== '' && isSimulated(snapshot) && group.some(({ kind }) => kind === 'broker'))
      return 'this development setup is not meant to survive the loss of its machine';
    const effects = group.flatMap(({ kind }) => (kind === 'spare' ? [] : CONSEQUENCES[kind]));
    const cause = hosts === '' ? 'the installation has' : `losing ${hosts} would leave`;
    return effects.length === 0 ? [] : `${cause} ${new Intl.ListFormat('en').format(effects)}`;
  });
  const notes =
    components[0]?.kind === 'replica' ? ['brokers and coordinators were not checked'] : [];
  for (const { kind, hosts } of weak)
    if (kind === 'spare') notes.push(`no spare could replace ${hosts}`);
  return { risks, notes };
}

/** Describes the first cause. The problems list the others. */
function describeLinkRisks(risks: readonly LinkRisk[]): string[] {
  const [first] = risks;
  if (first === undefined) return [];
  const others = risks.length > 1 ? nameAlternatives(risks.slice(1).map(({ host }) => host)) : null;
  const rest = others === null ? '' : `. Losing ${others} is not safe either`;
  return [`losing ${first.host} could ${first.consequence}${rest}`];
}

function nameAlternatives(hosts: readonly string[]): string {
  if (hosts.length <= 2) return hosts.join(' or ');
  return `any of ${nameSome(hosts)}`;
}

function addRisks(component: ComponentMargin, risks: readonly LinkRisk[]): ComponentMargin {
  const { kind, up, total, criticalHosts } = component;
  const hosts = risks.flatMap((risk) => (risk.kind === kind ? risk.host : []));
  return hosts.length === 0
    ? component
    : toComponent(kind, up, total, [...criticalHosts, ...hosts]);
}

function toComponent(
  kind: ComponentMargin['kind'],
  up: number,
  total: number,
  hosts: readonly string[],
  isWorking = true,
): ComponentMargin {
  const isRedundant = isWorking && hosts.length === 0;
  return {
    kind,
    up,
    total,
    criticalHosts: isWorking ? [...new Set(hosts)].toSorted() : [],
    isRedundant,
  };
}

/** Lists the distinct hosts that have all data of a shard. */
function listCopyHosts(shard: Shard): string[] {
  return [...new Set(listServers(shard).flatMap(({ host, isInSync }) => (isInSync ? host : [])))];
}

function assessReplicas(snapshot: Snapshot, shards: readonly Shard[]): ComponentMargin {
  const getDesired = ({ cluster }: Shard): number => getShape(snapshot, cluster).replicas;
  const countInSync = (shard: Shard): number =>
    shard.master.isInSync
      ? Math.min(getDesired(shard), shard.replicas.filter(({ isInSync }) => isInSync).length)
      : 0;
  const copies = shards.map(listCopyHosts);
  return toComponent(
    'replica',
    sum(shards.map(countInSync)),
    sum(shards.map(getDesired)),
    copies.filter((hosts) => hosts.length === 1).flat(),
    copies.every((hosts) => hosts.length > 0),
  );
}

function assessSpares(snapshot: Snapshot): ComponentMargin {
  const spares = snapshot.proxies.filter(({ cluster }) => cluster === null);
  const usable = new Set(listFreeServers(spares).map(({ proxy }) => proxy));
  return toComponent(
    'spare',
    usable.size - findUnusableSpares(snapshot).length,
    spares.length,
    listIrreplaceable(snapshot).map(({ host }) => host),
  );
}

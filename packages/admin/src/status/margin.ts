import type { ControlMember } from '@undermoon/broker-api/client';
import { findMisfit, getAddressHost, type ServerUsage } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import { createProblem, nameFirst, type Problem } from './problem.ts';
import { listProxyPairs } from './redundancy.ts';
import { findReplicationProblem, isSpare, type ProxyStatus, type Snapshot } from './snapshot.ts';

/** The redundancy of one kind of component. */
export interface ComponentMargin {
  readonly kind: ControlMember['kind'] | 'replica' | 'spare';
  /** How many of `total` are running. Replicas must also be in sync, and spares usable. */
  readonly up: number;
  readonly total: number;
  /** The hosts that it cannot lose. For `spare`, those that no spare could replace, which is not an outage. */
  readonly criticalHosts: readonly string[];
  /** It works now, and would after the failure of any one host. */
  readonly isRedundant: boolean;
}

/** What could fail now without an outage of slots or of automatic failover. */
export interface Margin {
  /** Why the failure of one host could cause an outage, or `null` if any one may fail. */
  readonly risk: string | null;
  /** The answer in words, including missing spares. It starts in lower case and has no final period. */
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
 * Determines what could fail now without an outage. Everything on one host is assumed to fail together.
 * @returns `null` if that is unknown: the broker is impaired or runs undermoon 0.6, or a token or password is insufficient.
 */
export function findMargin(snapshot: Snapshot): Margin | null {
  const { controlPlane, unreadiness, differences, proxies } = snapshot;
  const isLocked = proxies.some((proxy) =>
    [proxy, ...proxy.nodes].some((each) => each.requiresAuth),
  );
  if (!controlPlane || unreadiness !== null || differences.length > 0 || isLocked) return null;
  const { members, failureQuorum, usesSpares } = controlPlane;
  const control = (['etcd', 'broker', 'coordinator'] as const).flatMap((kind) => {
    const own = members.filter((member) => member.kind === kind);
    if ((kind === 'etcd' ? own : members).length === 0) return [];
    const needed = { etcd: Math.floor(own.length / 2) + 1, broker: 1, coordinator: failureQuorum }[
      kind
    ];
    const hosts = own.filter(({ isUp }) => isUp).map(({ host }) => findHostName(proxies, host));
    const critical = hosts.filter((host) => hosts.filter((each) => each !== host).length < needed);
    return toComponent(kind, hosts.length, own.length, critical, hosts.length >= needed);
  });
  const components = [...control, assessReplicas(snapshot)];
  if (usesSpares) components.push(assessSpares(snapshot));
  return { ...describeMargin(components), components };
}

function describeMargin(components: readonly ComponentMargin[]): Omit<Margin, 'components'> {
  const weak = components
    .filter(({ isRedundant }) => !isRedundant)
    .map(({ kind, criticalHosts: all }) => {
      const hosts =
        all.length > 2 ? nameFirst(all.map((address) => ({ address }))) : all.join(' or ');
      return { kind, hosts: all.length > 2 ? `any of ${hosts}` : hosts };
    });
  const risks = [...groupBy(weak, ({ hosts }) => hosts)].flatMap(([hosts, group]) => {
    const effects = group.flatMap(({ kind }) => (kind === 'spare' ? [] : CONSEQUENCES[kind]));
    const cause = hosts === '' ? 'the installation has' : `losing ${hosts} would leave`;
    return effects.length === 0 ? [] : `${cause} ${new Intl.ListFormat('en').format(effects)}`;
  });
  const risk = risks.join('; ') || null;
  const parts = [risk ?? 'any one host can fail without an outage'];
  if (components[0]?.kind === 'replica') parts.push('brokers and coordinators were not checked');
  for (const { kind, hosts } of weak)
    if (kind === 'spare') parts.push(`no spare could replace ${hosts}`);
  return { risk, summary: parts.join('; ') };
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

/** Returns the `host` that the proxies at an address were registered with, if they agree. */
function findHostName(proxies: readonly ProxyStatus[], address: string): string {
  const local = proxies.filter((proxy) => getAddressHost(proxy.address) === address);
  const [name = address, other] = new Set(local.map(({ host }) => host));
  return other === undefined ? name : address;
}

function assessReplicas({ proxies }: Snapshot): ComponentMargin {
  const servers = proxies.flatMap(({ host, epoch, isFailed, nodes }) =>
    nodes.map((node) => {
      const isUp = epoch !== null && !isFailed && !node.hasDataLoss;
      return { host, node, isInSync: isUp && findReplicationProblem(node) === null };
    }),
  );
  const hosts = new Map(
    servers.map(({ node, host, isInSync }) => [node.address, isInSync ? [host] : []]),
  );
  const shards = servers.flatMap(({ node: { role, address, peer } }) =>
    role === 'master' && peer !== null
      ? [[address, peer].flatMap((each) => hosts.get(each) ?? [])]
      : [],
  );
  const critical = shards.filter((copies) => new Set(copies).size === 1).flat();
  const up = shards.filter((copies) => copies.length === 2).length;
  return toComponent(
    'replica',
    up,
    shards.length,
    critical,
    shards.every((copies) => copies.length > 0),
  );
}

function assessSpares(snapshot: Snapshot): ComponentMargin {
  const free = snapshot.proxies.filter(({ cluster }) => cluster === null);
  const up = free.filter(isSpare).length - findUnusableSpares(snapshot).length;
  return toComponent(
    'spare',
    up,
    free.length,
    listIrreplaceable(snapshot).map(({ host }) => host),
  );
}

/** Lists the proxies that might get no replacement if their host failed, because its other proxies take spares too. */
export function listIrreplaceable(snapshot: Snapshot): ProxyStatus[] {
  if (snapshot.controlPlane?.usesSpares !== true) return [];
  const spares = snapshot.proxies.filter(isSpare);
  const halves = listProxyPairs(snapshot).flatMap(([a, b]) => [[a, b] as const, [b, a] as const]);
  return [...groupBy(halves, ([{ host }]) => host)].flatMap(([host, own]) =>
    own.flatMap(([proxy, survivor]) => {
      let missing = own.length;
      for (const spare of spares) {
        const isElsewhere = spare.host !== host && spare.host !== survivor.host;
        if (isElsewhere && !findSpareMisfit(snapshot, spare, survivor) && --missing === 0)
          return [];
      }
      return proxy;
    }),
  );
}

/** Warns about running spares that could not replicate any proxy of any cluster. */
export function findUnusableSpares(snapshot: Snapshot): Problem[] {
  const members = snapshot.proxies.filter(
    (proxy) => proxy.cluster !== null && listUsages(proxy).length > 0,
  );
  return snapshot.proxies.filter(isSpare).flatMap((spare) => {
    const explain = (member: ProxyStatus) => findSpareMisfit(snapshot, spare, member);
    if (members[0] === undefined || !members.every(explain)) return [];
    return createProblem('SPARE_UNUSABLE', 'warning', spare.address, {
      message: `spare proxy ${spare.address} cannot replace any proxy: ${explain(members[0])}`,
      fix: `Restart its Redis servers with the version and memory of the cluster's (on a joined machine, with "undermoon machine upgrade"), or unregister it with "undermoon proxy remove ${spare.address}"`,
    });
  });
}

function findSpareMisfit(
  snapshot: Snapshot,
  spare: ProxyStatus,
  survivor: ProxyStatus,
): string | null {
  const setsMaxmemory = snapshot.clustersWithMaxmemory?.some((name) => name === survivor.cluster);
  return findMisfit(listUsages(spare), listUsages(survivor), setsMaxmemory === true);
}

function listUsages({ nodes, report }: ProxyStatus): ServerUsage[] {
  return nodes.flatMap(
    (node) => report?.servers.find(({ address }) => address === node.address)?.usage ?? [],
  );
}

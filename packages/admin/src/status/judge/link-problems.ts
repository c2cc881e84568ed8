import {
  describeLink,
  describeLinkTarget,
  findLinkFaults,
  getAddressPort,
  type ClusterName,
  type LinkFault,
} from '@undermoon/cluster-meta';
import { formatDuration, groupBy, nameSome } from '@undermoon/runtime';

import {
  isClientPort,
  listBrokenLinks,
  listFullDisks,
  listWrongClocks,
  type LinkEnd,
  type PlacedLink,
} from './links.ts';
import { getProblemKind } from '../problem-codes.ts';
import { createFinding, type Finding } from '../problem.ts';
import { listServers, listShards, type Shard } from './shards.ts';
import type { Snapshot } from '../snapshot.ts';

type Fault = LinkFault<PlacedLink>;

/** How long a link must fail to be reported. A proxy that shuts down refuses clients for a moment before it exits. */
const FAILING_MS_MIN = 2000;

/** Adds the broken links, the wrong clocks and the full disks to the other problems, and corrects the advice of those that they cause. */
export function addLinkProblems(snapshot: Snapshot, problems: readonly Finding[]): Finding[] {
  const links = listBrokenLinks(snapshot).filter((link) => link.failingForMs >= FAILING_MS_MIN);
  const shards = links.length === 0 ? [] : listShards(snapshot.proxies);
  return [
    ...findLinkFaults(links.filter((link) => !isExplained(link, problems))).map((fault) =>
      describeFault(fault, shards),
    ),
    ...problems.map((problem) => {
      const cause = links.length === 0 ? undefined : findCause(problem, links, shards);
      if (cause === undefined) return problem;
      const { getFix } = describeFault({ culprit: 'path', links: [cause] }, shards);
      const message = `${problem.message}; ${describeLink(cause.from, cause)}`;
      return { ...problem, message, remediation: null, getFix };
    }),
    ...findClockProblems(snapshot),
    ...findDiskProblems(snapshot),
  ];
}

function isExplained(link: PlacedLink, problems: readonly Finding[]): boolean {
  return problems.some(({ code, subject }) =>
    code === 'PROXY_OUT_OF_FILES'
      ? subject === link.name || subject === link.from.name
      : code === 'PROXY_UNUSABLE' && subject === link.name && isClientPort(link),
  );
}

function findCause(
  { code, subject }: Finding,
  links: readonly PlacedLink[],
  shards: readonly Shard[],
): PlacedLink | undefined {
  if (code === 'PROXY_BEHIND')
    return links.find(
      (link) =>
        link.port === 'control' && link.from.kind === 'coordinator' && link.name === subject,
    );
  if (
    code === 'REPLICA_UNREACHABLE' ||
    code === 'MASTER_UNREACHABLE' ||
    code === 'SPARE_UNREACHABLE'
  )
    return links.find(({ port, name }) => port === 'redis' && name === subject);
  if (!getProblemKind(code).followsFromBrokenLink) return undefined;
  const shard = shards.find((each) => listServers(each).some(({ address }) => address === subject));
  if (shard === undefined) return undefined;
  const { master } = shard;
  const replicas = shard.replicas.filter(
    ({ address }) => subject === address || subject === master.address,
  );
  return links.find(({ port, name, from }) =>
    replicas.some(({ proxy }) =>
      port === 'control'
        ? (from.name === proxy && name === master.proxy) ||
          (from.name === master.proxy && name === proxy)
        : port === 'redis' && from.name === proxy && (name === master.address || name === subject),
    ),
  );
}

function describeFault({ culprit, links }: Fault, shards: readonly Shard[]): Finding {
  const [{ from, to, error }] = links;
  const sources = nameSome(links.map((link) => `${link.from.kind} ${link.from.name}`));
  const targets = nameSome(links.map(describeLinkTarget));
  const blamed = { source: [from], target: [to], path: [to, from] }[culprit];
  const cause = {
    source: `. The cause is probably on host ${from.host}`,
    target: `. The cause is probably on host ${to.host}`,
    path: '',
  }[culprit];
  const cluster = findCluster(links.flatMap((link) => [link.from, link.to]));
  const affected = shards.filter(
    (shard) => shard.cluster === cluster && links.some((link) => isUsedBy(shard, link)),
  );
  return createFinding('LINK_DOWN', 'warning', culprit === 'source' ? from.host : to.name, {
    cluster,
    hosts: [...new Set(blamed.map(({ host }) => host))],
    shards: affected.map(({ id }) => id),
    message: `${sources} cannot reach ${targets}: ${error.message}${cause}`,
    error: error.kind,
    isSourceAtFault: culprit === 'source',
    from,
    to,
    sourceHosts: [...new Set(links.map((link) => link.from.host))],
    ports: [...new Set(links.flatMap(({ address }) => getAddressPort(address) || []))],
  });
}

/** Returns the only cluster of these components, or `null`. A token that is limited to one cluster must not see another's proxies. */
function findCluster(ends: readonly LinkEnd[]): ClusterName | null {
  const [cluster = null, other] = new Set(ends.flatMap(({ proxy }) => proxy?.cluster ?? []));
  return other === undefined ? cluster : null;
}

function isUsedBy(shard: Shard, link: PlacedLink): boolean {
  const servers = isClientPort(link) ? [shard.master] : listServers(shard);
  return servers.some(({ address, proxy }) => link.name === address || link.name === proxy);
}

/** Returns one warning per host, because its components share a clock. */
function findClockProblems(snapshot: Snapshot): Finding[] {
  const byHost = groupBy(listWrongClocks(snapshot), ({ host }) => host);
  return [...byHost].map(([host, clocks]) => {
    const servers = clocks.filter(({ kind }) => kind === 'redis');
    const { offsetMs } = servers[0] ?? clocks[0];
    const offset = formatDuration(Math.abs(offsetMs));
    const names = clocks.map(
      ({ kind, name }) => `${kind === 'redis' ? 'Redis server' : kind} ${name}`,
    );
    const [early, late] = offsetMs > 0 ? ['to', 'from'] : ['from', 'to'];
    const effect =
      servers.length === 0
        ? 'its times in logs and events are wrong, and so would be the TTLs of a Redis server there'
        : `keys with a TTL expire that much early after a failover or a migration ${early} it, and late after one ${late} it`;
    return createFinding('CLOCK_SKEW', 'warning', host, {
      cluster: findCluster(clocks),
      hosts: [host],
      message: `the clock of host ${host} (${nameSome(names)}) is ${offset} ${offsetMs > 0 ? 'ahead of' : 'behind'} the others: ${effect}`,
    });
  });
}

/** Returns one warning per host. Redis itself notices a full disk only when a write fails. */
function findDiskProblems(snapshot: Snapshot): Finding[] {
  return [...groupBy(listFullDisks(snapshot), ({ host }) => host)].map(([host, servers]) =>
    createFinding('DISK_FULL', 'warning', host, {
      cluster: findCluster(servers),
      hosts: [host],
      message: `the disk of host ${host} (${nameSome(servers.map(({ name }) => `Redis server ${name}`))}) is full: saving data and receiving a full sync can fail`,
    }),
  );
}

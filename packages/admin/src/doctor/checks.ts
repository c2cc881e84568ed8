import {
  findRedisSettingName,
  formatRelease,
  getAddressHost,
  type ClusterName,
  type ProxyReport,
  type Role,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import { formatDuration, groupBy } from '@undermoon/runtime';

import { findCostlyTransactions } from './costly-transactions.ts';
import { describeBareCluster } from '../status/judge/margin.ts';
import { isStandby } from '../status/judge/roles.ts';
import { sum } from '../status/collect/rates.ts';
import type { CheckName, ProblemCode, SeverityOf } from '../status/problem-codes.ts';
import { createFinding, nameFirst, type Finding, type FindingDetails } from '../status/problem.ts';
import { isDevelopmentSetup } from '../status/judge/redundancy.ts';
import { getShape, listServers, listShards, type Shard } from '../status/judge/shards.ts';
import { describeSharedMachine, mergeSharedHosts } from '../status/judge/shared-machines.ts';
import { getProxyHealth, isSpare } from '../status/judge/conditions.ts';
import { isUnused, type Snapshot } from '../status/snapshot.ts';
import { listIrreplaceable, listFreeServers } from '../status/judge/spares.ts';

interface Located {
  readonly address: string;
  readonly cluster: ClusterName | null;
}

type Proxy = Located & ProxyReport;
type Server = Located & ServerUsage & { readonly peer: string | null; readonly role: Role };

interface Evidence {
  readonly snapshot: Snapshot;
  /** The proxies that have reported, including spares, which can join a cluster at any time. */
  readonly proxies: readonly Proxy[];
  /** The Redis servers of shards that their proxies have reported on. */
  readonly servers: readonly Server[];
  /** The same servers a few seconds later. Empty unless a cluster has a continuous backup. */
  readonly laterServers: readonly Server[];
  /** The brokers that run an earlier release than this program. */
  readonly olderBrokers: readonly string[];
}

interface Outcome {
  /** `null` if there is no evidence. */
  readonly summary: string | null;
  readonly findings: readonly Finding[];
}

interface Check {
  readonly name: CheckName;
  readonly run: (evidence: Evidence) => Outcome;
}

/** The default of 10,000 clients needs somewhat fewer file descriptors than this. */
const OPEN_FILES_MIN = 16_384;
const HIGH_CLIENT_SHARE = 0.8;
/** An archiver that is away for longer than the backlog lasts needs a new snapshot. */
const BACKLOG_MS_MIN = 60_000;

/** The checks, in the order of the output. */
export const CHECKS: readonly Check[] = [
  { name: 'health', run: summarizeHealth },
  { name: 'versions', run: checkVersions },
  { name: 'persistence', run: checkPersistence },
  { name: 'backup', run: checkBackup },
  { name: 'limits', run: checkLimits },
  { name: 'memory', run: checkMemory },
  { name: 'capacity', run: checkCapacity },
  { name: 'placement', run: checkPlacement },
  { name: 'configuration', run: checkConfiguration },
  { name: 'security', run: checkSecurity },
];

/** Extracts what the checks need from a snapshot. */
export function collectEvidence(
  snapshot: Snapshot,
  later?: Snapshot,
  olderBrokers: readonly string[] = [],
): Evidence {
  const proxies = snapshot.proxies.flatMap(({ address, cluster, report, isFailed }) =>
    report === undefined || isFailed ? [] : [{ ...report, address, cluster }],
  );
  const unused = new Set(
    snapshot.proxies.flatMap(({ nodes }) => nodes.filter(isUnused).map(({ address }) => address)),
  );
  const servers = proxies.flatMap(({ cluster, servers: own }) =>
    own.flatMap(({ address, peer, role, usage }) =>
      cluster === null || usage === null || unused.has(address)
        ? []
        : [{ ...usage, address, peer, role, cluster }],
    ),
  );
  const laterServers = later === undefined ? [] : collectEvidence(later).servers;
  return { snapshot, proxies, servers, laterServers, olderBrokers };
}

/** Creates one finding per cluster that has affected servers or proxies. */
function reportPerCluster<Code extends ProblemCode, Item extends Located>(
  code: Code,
  severity: SeverityOf<Code>,
  affected: readonly Item[],
  describe: (names: string, first: Item) => FindingDetails<Code>,
): Finding[] {
  return [...groupBy(affected, ({ cluster }) => cluster)].map(([cluster, group]) => {
    const details = describe(nameFirst(group), group[0]);
    return createFinding(code, severity, group[0].address, { ...details, cluster });
  });
}

/** Creates one finding for all affected proxies, because proxies are configured alike regardless of their cluster. */
function reportOnce<Code extends ProblemCode, Item extends Located>(
  code: Code,
  severity: SeverityOf<Code>,
  affected: readonly Item[],
  describe: (names: string, first: Item) => FindingDetails<Code>,
): Finding[] {
  const merged = affected.map((item) => ({ ...item, cluster: null }));
  return reportPerCluster(code, severity, merged, describe);
}

function count(number: number, singular: string, plural = `${singular}s`): string {
  return `${number} ${number === 1 ? singular : plural}`;
}

function listDistinct(values: readonly string[]): string[] {
  return [...new Set(values)].toSorted();
}

function summarizeHealth({ snapshot: { clusters, proxies } }: Evidence): Outcome {
  const summary = `${count(clusters.length, 'cluster')}, ${count(proxies.length, 'proxy', 'proxies')}`;
  return { summary, findings: [] };
}

function checkVersions({ snapshot, servers, olderBrokers }: Evidence): Outcome {
  const running = snapshot.proxies.filter(({ epoch, isFailed }) => epoch !== null && !isFailed);
  const versions = listDistinct(running.flatMap(({ version }) => version ?? []));
  const findings: Finding[] = olderBrokers.map((address) =>
    createFinding('VERSIONS_DIFFER', 'warning', address, {
      message: `the broker at ${address} runs an earlier release than this program. Upgrade brokers and coordinators before proxies`,
    }),
  );
  if (versions.length > 1) {
    findings.push(
      createFinding('VERSIONS_DIFFER', 'warning', running[0]?.address ?? '', {
        message: `the proxies run different versions of undermoon: ${versions.join(', ')}`,
      }),
    );
  }
  for (const [cluster, own] of groupBy(servers, (server) => server.cluster)) {
    const releases = listDistinct(own.map(formatRelease));
    if (releases.length === 1) continue;
    findings.push(
      createFinding('VERSIONS_DIFFER', 'warning', cluster ?? '', {
        cluster,
        message: `cluster ${cluster} mixes ${releases.join(' and ')}. A replica of another version than its master can fail to sync, miss writes or crash`,
      }),
    );
  }
  const withVectors = servers.filter(
    (one) => one.role === 'master' && one.hasVectorWrites === true,
  );
  findings.push(
    ...reportPerCluster(
      'VECTOR_UPDATES_NOT_REPLICATED',
      'warning',
      withVectors,
      (names, first) => ({
        message: `clients use vector sets on Redis server ${names}, but ${formatRelease(first)} does not replicate a VADD that updates an element in a script. A failover loses such updates, and a backup has them only from its next snapshot of the master`,
      }),
    ),
  );
  const engines = listDistinct(servers.map(({ engine, version }) => `${engine} ${version}`));
  const all = [...versions.map((version) => `proxies ${version}`), ...engines];
  return { summary: all.length === 0 ? null : all.join(', '), findings };
}

function describePersistence({ hasAof, save }: Server): string {
  if (hasAof) return 'append-only file';
  if (save === null) return 'unknown';
  return save === '' ? 'none' : 'snapshots';
}

function checkPersistence({ servers }: Evidence): Outcome {
  const modes = listDistinct(servers.map(describePersistence));
  // A cluster that evicts keys is a cache.
  const affected = servers.filter(
    (server) => describePersistence(server) === 'none' && server.evictionPolicy === 'noeviction',
  );
  const findings = reportPerCluster('NO_PERSISTENCE', 'warning', affected, (names) => ({
    message: `nothing is saved to disk by Redis server ${names}, so a shard is lost if all its servers stop`,
  }));
  const isUnknown = modes.every((mode) => mode === 'unknown');
  return { summary: isUnknown ? null : modes.join(', '), findings };
}

function checkBackup(evidence: Evidence): Outcome {
  const { clusters, backups = [] } = evidence.snapshot;
  const missing = clusters
    .filter((name) => backups.every(({ cluster }) => cluster !== name))
    .filter((name) => !isStandby(evidence.snapshot, name))
    .map((cluster) => {
      const own = evidence.servers.filter((server) => server.cluster === cluster);
      const isCache = own.some(({ evictionPolicy }) => evictionPolicy.startsWith('allkeys-'));
      return createFinding('NO_BACKUP', isCache ? 'info' : 'warning', cluster, {
        cluster,
        message: `cluster ${cluster} has no backup, so deleted or lost data cannot be restored`,
      });
    });
  const current = backups.filter(({ isStale, damage }) => !isStale && damage.length === 0);
  const ages = current.map((one) =>
    Math.min(one.sampleAgeMs ?? Infinity, one.verificationAgeMs ?? Infinity),
  );
  const ageMs = Math.max(...ages);
  const verified = Number.isFinite(ageMs) ? `; last verified ${formatDuration(ageMs)} ago` : '';
  const summary = `up to date for ${current.length} of ${count(clusters.length, 'cluster')}${verified}`;
  return { summary, findings: [...missing, ...findSmallBacklogs(evidence)] };
}

/** Lists the clusters whose archiver follows the replication stream. */
export function listFollowedClusters({ backups = [] }: Snapshot): ClusterName[] {
  return backups.flatMap(({ cluster, report }) => (report?.mode === 'continuous' ? cluster : []));
}

function findSmallBacklogs({ snapshot, servers, laterServers }: Evidence): Finding[] {
  const followed = new Set<ClusterName | null>(listFollowedClusters(snapshot));
  const later = new Map(laterServers.map(({ address, backlog }) => [address, backlog]));
  // A replica's offset jumps when it syncs.
  const masters = servers.filter(({ role, cluster }) => role === 'master' && followed.has(cluster));
  const affected = masters.flatMap(({ address, cluster, backlog: first }) => {
    const last = later.get(address);
    if (first === undefined || last === undefined || last.time <= first.time) return [];
    const bytesPerMs = (last.offset - first.offset) / (last.time - first.time);
    const neededBytes = bytesPerMs * BACKLOG_MS_MIN;
    if (neededBytes <= last.sizeBytes) return [];
    return [{ address, cluster, neededBytes, heldMs: last.sizeBytes / bytesPerMs }];
  });
  affected.sort((a, b) => b.neededBytes - a.neededBytes);
  return reportPerCluster('BACKLOG_SMALL', 'warning', affected, (names, busiest) => {
    const size = `${Math.ceil((2 * busiest.neededBytes) / 2 ** 20)}mb`;
    return {
      message: `repl-backlog-size holds only ${formatDuration(busiest.heldMs)} of writes on Redis server ${names}, so a longer interruption of the backup needs a new snapshot`,
      size,
    };
  });
}

function checkLimits({ proxies }: Evidence): Outcome {
  const lowLimit = proxies.filter(
    ({ openFilesMax }) => (openFilesMax ?? Infinity) < OPEN_FILES_MIN,
  );
  const getShare = ({ clientCount, clientsMax }: Proxy): number => clientCount / clientsMax;
  const crowded = proxies.filter((proxy) => getShare(proxy) >= HIGH_CLIENT_SHARE);
  const findings = [
    ...reportOnce('OPEN_FILES_LOW', 'warning', lowLimit, (names, { openFilesMax, clientsMax }) => ({
      message: `the open file limit of proxy ${names} is low (${openFilesMax}, for at most ${clientsMax} clients)`,
    })),
    ...reportOnce('CLIENTS_HIGH', 'warning', crowded, (names, { clientCount, clientsMax }) => ({
      message: `the client limit of proxy ${names} is near (${clientCount} of ${clientsMax})`,
    })),
  ];
  const [busiest] = proxies.toSorted((a, b) => getShare(b) - getShare(a));
  const summary =
    busiest === undefined
      ? null
      : `the busiest proxy has ${busiest.clientCount} of ${busiest.clientsMax} clients`;
  return { summary, findings };
}

function checkMemory({ servers }: Evidence): Outcome {
  const unlimited = servers.filter(({ maxBytes }) => maxBytes === 0);
  const machines = groupBy(servers, ({ address }) => address.replace(/:\d+$/, ''));
  const overcommitted = [...machines.values()]
    .filter((own) => own[0].systemBytes > 0)
    .filter((own) => sum(own.map(({ maxBytes }) => maxBytes)) > own[0].systemBytes)
    .flat();
  const findings = [
    ...reportPerCluster('NO_MAXMEMORY', 'warning', unlimited, (names) => ({
      message: `maxmemory is not set on Redis server ${names}, so the data can outgrow the machine`,
    })),
    ...reportPerCluster('MEMORY_OVERCOMMITTED', 'warning', overcommitted, (names) => ({
      message: `the maxmemory values on the machine of Redis server ${names} add up to more than its memory`,
    })),
  ];
  if (servers.length === 0) return { summary: null, findings };
  const shares = servers.flatMap((each) =>
    each.maxBytes > 0 ? each.usedBytes / each.maxBytes : [],
  );
  const summary =
    shares.length === 0
      ? 'no limit'
      : `the fullest server uses ${Math.floor(100 * Math.max(...shares))}% of maxmemory`;
  return { summary, findings };
}

function checkCapacity({ snapshot }: Evidence): Outcome {
  const affected = listIrreplaceable(snapshot).map(({ cluster, host }) => ({
    address: host,
    cluster,
  }));
  const findings = reportPerCluster('NO_SPARE', 'warning', affected, (names, { cluster }) => {
    const isChunks = getShape(snapshot, cluster).layout === 'chunks';
    return {
      message: `no spare could replace host ${names} in cluster ${cluster}, so its failure would leave shards with a replica less`,
      isChunks,
    };
  });
  const unused = listFreeServers(snapshot.proxies).filter(({ proxy }) => proxy.cluster !== null);
  const spares =
    count(snapshot.proxies.filter(isSpare).length, 'spare proxy', 'spare proxies') +
    (unused.length === 0 ? '' : `, ${count(unused.length, 'free server')} in clusters`);
  const caveat = snapshot.controlPlane ? '' : '; not checked with this token or broker';
  return { summary: spares + caveat, findings: [...findings, ...findCostlyTransactions(snapshot)] };
}

function checkPlacement(evidence: Evidence): Outcome {
  const snapshot = mergeSharedHosts(evidence.snapshot);
  const shards = listShards(snapshot.proxies);
  const colocated = (isDevelopmentSetup(snapshot) ? [] : shards).flatMap((shard) => {
    const shared = listServers(shard).find((server, index, all) =>
      all
        .slice(0, index)
        .some(
          ({ host, proxy }) =>
            host === server.host || getAddressHost(proxy) === getAddressHost(server.proxy),
        ),
    );
    return shared ? { address: shared.proxy, cluster: shard.cluster } : [];
  });
  const healthy = new Set(
    snapshot.proxies.flatMap((proxy) => (getProxyHealth(proxy) === 'ok' ? proxy.address : [])),
  );
  const canBalance = (shard: Shard): boolean => {
    const { displacedMasters, plannedShardCount } = getShape(snapshot, shard.cluster);
    return (
      plannedShardCount === null &&
      displacedMasters.includes(shard.master.address) &&
      listServers(shard).every(({ proxy }) => healthy.has(proxy))
    );
  };
  const displaced = shards
    .filter(canBalance)
    .map(({ cluster, master }) => ({ address: master.address, cluster }));
  const findings = [
    ...reportPerCluster('SHARD_ON_ONE_HOST', 'warning', colocated, (names) => ({
      message: `two servers of a shard share a machine at proxy ${names}, so losing it loses both copies`,
    })),
    ...reportPerCluster('MASTERS_UNBALANCED', 'info', displaced, (names) => ({
      message: `master ${names} took over from the preferred server of its shard, so the load may be uneven`,
    })),
  ];
  const members = shards.flatMap(listServers);
  const zones = listDistinct(members.flatMap(({ zone }) => zone ?? []));
  const hosts = count(listDistinct(members.map(({ host }) => host)).length, 'host');
  const summary = [
    zones.length === 0 ? hosts : `${hosts} in ${count(zones.length, 'zone')}`,
    ...describeSharedMachine(snapshot),
    ...snapshot.clusters
      .filter((name) => getShape(snapshot, name).replicas === 0)
      .map((name) => describeBareCluster(snapshot, name)),
  ].join('; ');
  return { summary: members.length === 0 ? null : summary, findings };
}

/** Shards may differ on purpose, but a failover should not change the settings of one. */
function checkConfiguration({ servers }: Evidence): Outcome {
  const byAddress = new Map(servers.map((server) => [server.address, server]));
  const compare = (name: string, read: (server: Server) => unknown): Finding[] => {
    const affected = servers.flatMap((server) => {
      const peer = byAddress.get(server.peer ?? '');
      const differs = peer !== undefined && server.role === 'replica';
      const isKnown = differs && read(server) !== undefined && read(peer) !== undefined;
      return isKnown && read(server) !== read(peer) ? [{ ...server, other: peer }] : [];
    });
    return reportPerCluster('SHARD_SETTINGS_DIFFER', 'warning', affected, (names, first) => ({
      message: `${name} differs between the master and the replica at Redis server ${names} (${String(read(first))}, but ${String(read(first.other))} on ${first.peer}), so ${name === 'databases' ? 'writes to a database that a replica lacks end up in another' : 'a failover changes it'}`,
      name,
    }));
  };
  const findings = [
    ...compare('maxmemory', ({ maxBytes }) => maxBytes),
    ...compare('maxmemory-policy', ({ evictionPolicy }) => evictionPolicy),
    ...compare('appendonly', ({ hasAof }) => (hasAof ? 'yes' : 'no')),
    ...compare('databases', ({ databases }) => databases),
    ...findSyncRisks(servers),
  ];
  const summary = `compared ${count(servers.length, 'Redis server')}`;
  return { summary: servers.length === 0 ? null : summary, findings };
}

/** Reports the settings that a cluster can store apart from those that need a restart, because their fixes differ. */
function findSyncRisks(servers: readonly Server[]): Finding[] {
  return [false, true].flatMap((needsRestart) => {
    const list = ({ recommendedSettings = {} }: Server): [string, string][] =>
      Object.entries(recommendedSettings).filter(
        ([name]) => (findRedisSettingName(name) === null) === needsRestart,
      );
    const affected = servers.filter((server) => list(server).length > 0);
    return reportPerCluster(
      'SYNC_SETTINGS_UNSUITABLE',
      'warning',
      affected,
      (names, { cluster }) => {
        // All servers get the same values, so those of the largest win.
        const own = affected
          .filter((server) => server.cluster === cluster)
          .toSorted((a, b) => a.maxBytes - b.maxBytes);
        const settings = Object.fromEntries(own.flatMap(list));
        const risk = needsRestart
          ? "a full sync can time out or lose the replica's data"
          : 'replicas can need repeated full syncs, or servers can block while they free memory';
        const message = `the values of ${Object.keys(settings).join(', ')} are unsuitable on Redis server ${names}, so ${risk}`;
        return { message, settings, needsRestart };
      },
    );
  });
}

function checkSecurity({ snapshot, proxies }: Evidence): Outcome {
  if (proxies.length === 0) return { summary: null, findings: [] };
  const open = proxies.filter(({ hasPassword }) => !hasPassword);
  const uncontrolled = proxies.filter(({ hasControlPassword }) => !hasControlPassword);
  const bypassable = proxies.filter(({ hasBackendPassword }) => !hasBackendPassword);
  const plaintext = proxies.filter(({ tlsMode }) => tlsMode !== 'require');
  const findings = [
    ...reportOnce('NO_PASSWORD', 'warning', open, (names) => ({
      message: `clients need no password at proxy ${names}`,
      setting: 'password' as const,
    })),
    ...reportOnce('NO_PASSWORD', 'warning', uncontrolled, (names) => ({
      message: `any client can run admin commands (UMCTL) at proxy ${names}`,
      setting: 'control_password' as const,
    })),
    ...reportOnce('NO_PASSWORD', 'warning', bypassable, (names) => ({
      message: `the Redis servers of proxy ${names} need no password, so clients that can reach them can bypass the proxy`,
      setting: 'backend_password' as const,
    })),
    ...reportOnce('NO_TLS', 'warning', plaintext, (names) => ({
      message: `plaintext connections are accepted by proxy ${names}`,
    })),
  ];
  const [first] = findings;
  const etcd = findEtcdWarnings(snapshot);
  if (first === undefined && etcd.length === 0)
    return { summary: 'passwords and TLS are required', findings };
  if (first === undefined || !isDevelopmentSetup(snapshot))
    return { summary: 'not fully protected', findings: [...findings, ...etcd] };
  const note = createFinding('DEVELOPMENT_SECURITY', 'info', first.subject, {
    message: 'passwords or TLS are not required, which is fine on loopback addresses',
  });
  return { summary: 'loopback addresses only', findings: [note, ...etcd] };
}

function findEtcdWarnings({ controlPlane }: Snapshot): Finding[] {
  const { hasTls = true, isAuthenticated = true } = controlPlane?.etcd ?? {};
  if (hasTls && isAuthenticated) return [];
  const message = isAuthenticated
    ? 'the broker connects to etcd without TLS, which exposes its password and the metadata'
    : `etcd needs no password or client certificate${hasTls ? '' : ' and no TLS'}, so anyone who can reach it can change the metadata`;
  return [createFinding('ETCD_UNPROTECTED', 'warning', 'broker', { message })];
}

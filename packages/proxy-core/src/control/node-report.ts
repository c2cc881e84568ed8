// UMCTL REPORT describes a proxy, its traffic and its servers for monitoring. Both control planes reply through this.
import process from 'node:process';
import { encodeProxyReport, type ProxyReport } from '@undermoon/cluster-meta';
import { removeTag } from '../routing/address-tag.ts';
import { findLocalRanges } from '../routing/departures.ts';
import { type RoutingTable } from '../routing/routing-table.ts';
import type { NodeStats } from '../stats/stats-snapshot.ts';
import { readBackend } from '../stats/traffic-counters.ts';
import { writeError } from './command-args.ts';
import type { ControlCall, ProxyControlOptions } from './control-state.ts';
import { getMachineIdentity } from './machine-identity.ts';
import { isOutOfFiles, readOpenFileLimit, readResidentBytes } from './open-files.ts';

/** The fields of a report that depend on the kind of control plane. `servers` defaults to those of `stats()`. */
type ControlFields = Pick<
  ProxyReport,
  'bootId' | 'coveredSlots' | 'peers' | 'outages' | 'settingProblems' | 'upgradeReason'
> &
  Partial<Pick<NodeStats, 'servers'>>;

/** Writes the reply to UMCTL REPORT. */
export function writeProxyReport(
  options: ProxyControlOptions,
  table: RoutingTable,
  { writer, session }: ControlCall,
  fields: ControlFields,
): void {
  // Only a control plane without event loops, as in tests, has no source.
  if (options.getReportSource === undefined) return writeError(writer, 'Invalid sub command');
  const { stats, traffic, ...own } = options.getReportSource();
  const { families, errors, commands, latency } = stats.requests;
  const { user, system } = process.cpuUsage();
  const openFilesMax = readOpenFileLimit();
  const report = encodeProxyReport({
    ...stats,
    ...own,
    ...fields,
    ...getMachineIdentity(),
    cluster: table.clusterName,
    epoch: table.epoch,
    standaloneAddress: options.clientAddresses?.standalone ?? undefined,
    sentinelAddress: options.clientAddresses?.sentinel ?? undefined,
    readerAddress: options.clientAddresses?.reader ?? undefined,
    clientHost: options.clientHost ?? undefined,
    threadCount: stats.threads.length,
    residentBytes: readResidentBytes(),
    cpuSeconds: (user + system) / 1e6,
    openFilesMax: Number.isFinite(openFilesMax) ? openFilesMax : null,
    isOutOfFiles: isOutOfFiles() || undefined,
    clientCount: stats.clients.connected,
    clientsMax: stats.clients.max,
    hasControlPassword: options.hasControlPassword ?? false,
    hasBackendPassword: options.servers.credentials !== null,
    tlsMode: options.tls.mode,
    requests: omitZeros(families.map(({ family, requestsTotal }) => [family, requestsTotal])),
    errors: omitZeros(Object.entries(errors)),
    commands,
    // Any user may read the report, but must not learn the names of the others.
    recent: traffic
      .flatMap(({ recent = [] }) => recent)
      .map((row) => (session.isAdmin === true ? row : { ...row, user: '' })),
    latency,
    servers: (fields.servers ?? stats.servers).map((server) => ({
      ...server,
      // A tag is an internal marker in an address, which users must not see.
      address: removeTag(server.address),
      slotRanges: findLocalRanges(table, [server.address]),
      traffic: readBackend(traffic, removeTag(server.address)),
    })),
  });
  writer.bulk(report);
}

function omitZeros(counts: readonly (readonly [string, number])[]): Record<string, number> {
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}

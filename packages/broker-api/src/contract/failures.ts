import { SYNC_REQUEST_CODEC } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { fromJsonCodec, listOf, orNull } from '../payloads/codecs.ts';
import {
  addressesSchema,
  clusterNameSchema,
  countSchema,
  countTextSchema,
  flagSchema,
  nodeAddressSchema,
} from '../payloads/primitives.ts';
import { storedObject, wireObject, type RequestValue } from '../payloads/wire-object.ts';
import { proxySchema } from './proxies.ts';
import { defineRoutes } from './route.ts';

/**
 * Reasons why a replica is not promoted:
 * - `PARTNER_DOWN`: the replica's proxy is unreachable or has not received its roles yet.
 * - `REPLICA_DOWN`: that proxy cannot reach the replica, or the replica is loading its data set.
 * - `REPLICA_OUT_OF_SYNC`: the master may have acknowledged writes without the replica.
 * - `REPLICA_RESTARTED`: the replica is no longer the process that was recorded as in sync.
 * - `NO_WITNESS`: the shard of a cluster with `recreate_lost_shards` has no witness, or that is down too.
 *
 * Reasons why a proxy without masters is not replaced, which `GET /failovers` does not list:
 * - `AWAITED`: the replacement delay has not passed. Only requests with `onlyIfDown` wait for it.
 * - `DRAINED`: the proxy was drained for maintenance.
 * - `ONLY_COPY`: the master of one of its replicas is not known to be up, so this proxy may have the only copy of that data.
 *   It is also the reason why a master without a replica is not replaced.
 */
export const BLOCKED_REASONS = [
  'PARTNER_DOWN',
  'REPLICA_DOWN',
  'REPLICA_OUT_OF_SYNC',
  'REPLICA_RESTARTED',
  'DRAINED',
  'ONLY_COPY',
  'NO_WITNESS',
  'AWAITED',
] as const;

/** A reason code for a blocked failover. */
export type BlockedReasonCode = (typeof BLOCKED_REASONS)[number];

export const blockedReasonSchema = storedObject({
  /** The Redis master that is down. */
  node: nodeAddressSchema,
  reason: z.enum(BLOCKED_REASONS),
  /** The reason in words. */
  message: z.string(),
  /** What a forced failover would lose, as a noun phrase such as "the writes acknowledged since …". */
  loss: z.string().describe('What a forced failover would lose.'),
  /** The CLI command that forces the failover. Shards of a proxy that is down as a whole have the same one. */
  command: z.string().describe('The CLI command that forces the failover.'),
  /** Time at which the failover was first blocked, in Unix seconds. It stays the same if the reason changes. */
  since: countSchema.describe('Unix seconds.'),
});

/** The explanation of why the replica of one shard was not promoted. */
export interface BlockedReason extends z.output<typeof blockedReasonSchema> {}

const blockedFailoverSchema = wireObject({
  /** The master's proxy. */
  address: nodeAddressSchema,
  cluster: clusterNameSchema,
  /** The replica's proxy, which would take over. */
  survivor: nodeAddressSchema.nullable(),
  ...blockedReasonSchema.fields,
});

/** A shard whose master is down but keeps its slots. */
export interface BlockedFailover extends z.output<typeof blockedFailoverSchema> {}

const suspendedReporterSchema = wireObject({
  reporter: z.string().describe('The coordinator.'),
  failing: countSchema,
  targets: countSchema,
});

/** A coordinator whose circuit breaker is open. It fails over only proxies whose partner it can reach. */
export interface SuspendedReporter extends z.output<typeof suspendedReporterSchema> {}

/** The counts that keep a coordinator's circuit breaker open: `failing` of `targets` proxies are unreachable. */
export interface MassFailure extends Omit<SuspendedReporter, 'reporter'> {}

/** Formats a mass failure as the value of `MASS_FAILURE_HEADER`. */
export function formatMassFailure({ failing, targets }: MassFailure): string {
  return `${failing}/${targets}`;
}

/** Parses the value of the mass failure header. Returns `null` if it is malformed. */
export function parseMassFailure(header: string): MassFailure | null {
  const [, failing, targets] = /^(\d{1,9})\/(\d{1,9})$/.exec(header) ?? [];
  return failing === undefined ? null : { failing: Number(failing), targets: Number(targets) };
}

const awaitedServerSchema = wireObject({
  node: nodeAddressSchema,
  /** How long it may be down before a spare replaces it. */
  delayMs: countSchema,
  /** When that time ends, in Unix seconds, or `null` if its proxy is not reported as down. */
  until: countSchema.nullable(),
});

/** A replica that is not in sync or whose proxy is reported as down, and that keeps its place for now. */
export interface AwaitedServer extends z.output<typeof awaitedServerSchema> {}

const failoversSchema = wireObject({
  blocked: listOf<BlockedFailover>(blockedFailoverSchema),
  awaited: listOf<AwaitedServer>(awaitedServerSchema).optional(),
  massFailures: listOf<SuspendedReporter>(suspendedReporterSchema),
  /** Conflicts between the broker and proxies with newer metadata. Mutations are rejected until they are resolved. */
  differences: z.array(z.string()),
});

/** Response of `GET /failovers`. */
export interface FailoversPayload extends z.output<typeof failoversSchema> {}

const hostRiskSchema = wireObject({
  host: z.string(),
  reason: z.enum(['NO_REPLACEMENT', 'LAST_COPY']),
});

/**
 * A host whose failure could not currently be tolerated.
 * - `NO_REPLACEMENT`: there may be no free proxy or server to replace one on this host.
 * - `LAST_COPY`: a shard has no server that is up on another host, so data would be lost.
 */
export interface HostRisk extends z.output<typeof hostRiskSchema> {}

const clusterRiskSchema = wireObject({
  name: clusterNameSchema,
  hosts: listOf<HostRisk>(hostRiskSchema),
});

/** The hosts whose failure one cluster could not currently tolerate. */
export interface ClusterRisk extends z.output<typeof clusterRiskSchema> {}

const resourceCheckSchema = wireObject({
  /** All such hosts, sorted. */
  hostsCannotFail: z.array(z.string()),
  /** The same hosts by cluster, with reasons. */
  clusters: listOf<ClusterRisk>(clusterRiskSchema),
});

/** Result of the resource check: the hosts whose failure could not currently be tolerated. */
export interface ResourceCheck extends z.output<typeof resourceCheckSchema> {}

const failoverQuerySchema = wireObject(
  {
    /** Serves the best reachable copy of each shard, and accepts the loss of writes that it lacks. */
    isForced: flagSchema,
    /** Fails over only the shard of this Redis master, and keeps the proxy in service. A 0.6 broker ignores it. */
    node: orNull(nodeAddressSchema),
    /** Replaces servers only if they are still reported as down, and the replacement delay has passed. Coordinators set it. */
    onlyIfDown: flagSchema,
    /** With `onlyIfDown`, how long the caller has seen the outage. */
    downForMs: countTextSchema.optional(),
    /** With `onlyIfDown`, says that `node` is healthy, and moves only so that the proxy of its chunk can be replaced. */
    forReplacement: flagSchema,
  },
  { isForced: 'force' },
);

/** Options for `BrokerClient.failover`. */
export interface FailoverOptions extends RequestValue<typeof failoverQuerySchema> {}

const FAILOVER = {
  method: 'POST',
  role: 'operate',
  scope: 'proxy',
  query: failoverQuerySchema,
  response: proxySchema,
  codes: [
    'INVALID_REQUEST',
    'PROXY_NOT_FOUND',
    'CLUSTER_NOT_FOUND',
    'FAILOVER_BLOCKED',
    'NO_AVAILABLE_RESOURCE',
    'NODE_NUMBER_CHANGING',
  ],
} as const;

/** Routes for failure reports and failovers. */
export const FAILURE_ROUTES = defineRoutes('failures', {
  failedProxies: {
    method: 'GET',
    path: '/api/v3/proxies/failed/addresses',
    role: 'read',
    scope: 'filtered',
    summary: 'Lists the proxies that are marked as failed.',
    response: addressesSchema,
  },
  failover: {
    ...FAILOVER,
    path: '/api/v3/proxies/failover/:address',
    summary:
      'Fails over the masters of a proxy, or only the given node, or replaces a proxy without masters. Returns the replacement or null.',
  },
  failoverV2: {
    ...FAILOVER,
    path: '/api/v2/proxies/failover/:address',
    summary: 'Alias of the failover route under the v2 path.',
  },
  failovers: {
    method: 'GET',
    path: '/api/v3/failovers',
    role: 'read',
    scope: 'filtered',
    summary:
      'Lists blocked failovers, and coordinators that have suspended reporting because most proxies appear to be down.',
    response: failoversSchema,
  },
  syncShards: {
    method: 'POST',
    path: '/api/v3/shards/sync',
    role: 'admin',
    summary:
      'Marks replicas as out of sync or in sync at the request of their masters. Outdated requests are ignored.',
    body: wireObject({ requests: z.array(fromJsonCodec(SYNC_REQUEST_CODEC)) }),
    response: wireObject({
      /** The clusters that changed. */
      clusters: z.array(clusterNameSchema),
    }),
  },
  failures: {
    method: 'GET',
    path: '/api/v3/failures',
    role: 'read',
    scope: 'filtered',
    summary:
      'Lists the proxies whose failure reports have reached the quorum, and removes expired reports.',
    query: wireObject({ reporterId: z.string().optional() }),
    response: wireObject({
      addresses: listOf(nodeAddressSchema),
      /** With `reporterId`: the proxies about which that reporter has a report, with or without a quorum. */
      reported: listOf(nodeAddressSchema).optional(),
    }),
    isMutation: true,
  },
  reportFailure: {
    method: 'POST',
    path: '/api/v3/failures/:address/:reporterId',
    role: 'admin',
    summary: 'Reports that a proxy or one of its Redis servers is unreachable.',
    codes: ['PROXY_NOT_FOUND'],
  },
  withdrawReport: {
    method: 'DELETE',
    path: '/api/v3/failures/:address/:reporterId',
    role: 'admin',
    summary: 'Withdraws a failure report.',
    codes: ['PROXY_NOT_FOUND'],
  },
  checkResources: {
    method: 'POST',
    path: '/api/v3/resources/failures/check',
    role: 'read',
    summary: 'Lists the hosts whose failure could not currently be tolerated.',
    response: resourceCheckSchema,
    isMutation: false,
  },
});

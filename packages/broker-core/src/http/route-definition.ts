import type { RequestListener } from 'node:http';
import type {
  BrokerContract,
  BrokerRouteName,
  ClusterPlan,
  RouteRequest,
  RouteResponse,
  RouteTag,
  StoredCluster,
} from '@undermoon/broker-api';
import { parseClusterName, type ClusterName } from '@undermoon/cluster-meta';
import { ok } from '@undermoon/runtime';
import type { ApplyContext, StoreCommand, StoreError } from '../core/state/command.ts';
import { BrokerError } from '../errors.ts';
import type { ResolvedBrokerOptions } from '../options.ts';
import type { AuditLog } from '../store/audit-log.ts';
import type { ClientPortLoop } from '../jobs/client-port-loop.ts';
import type { DocumentCache } from '../store/document-cache.ts';
import type { JsonDocument } from '../store/document.ts';
import type { BrokerMetrics } from '../metrics/metrics.ts';
import type { Mutation, Origin } from '../store/mutation.ts';
import type { LinkSurvey } from '../surveys/link-survey.ts';
import type { MemberWatch } from '../surveys/member-watch.ts';
import type { ReporterRegistry } from '../surveys/reporter-registry.ts';
import type { RoleRecovery } from '../jobs/role-recovery.ts';
import type { ScaleJobs } from '../jobs/scale-jobs.ts';
import type { Replicator } from '../jobs/standby-push.ts';
import type { StoreRunner } from '../store/store-runner.ts';
import type { Caller } from './access-policy.ts';

/** The components of a broker that its HTTP server uses. */
export interface ServerContext {
  readonly options: ResolvedBrokerOptions;
  readonly runner: StoreRunner;
  readonly cache: DocumentCache;
  readonly replicator: Replicator;
  readonly scaleJobs: ScaleJobs;
  /** The clusters that are being measured for a rebalance plan. Each has one measurement at a time. */
  readonly measuredClusters: Set<ClusterName>;
  /** The clusters whose masters a request is moving. See switch-over.ts. */
  readonly switchingClusters: Set<ClusterName>;
  readonly reporters: ReporterRegistry;
  readonly memberWatch: MemberWatch;
  readonly links: LinkSurvey;
  readonly clientPorts: ClientPortLoop;
  readonly recovery: RoleRecovery;
  readonly metrics: BrokerMetrics;
  readonly audit: AuditLog;
  /** Serves the requests of in-process clients. */
  readonly handler: RequestListener;
  /** The rendered OpenAPI document. */
  readonly getApiDocument: () => JsonDocument;
  /** Returns the URL at which other brokers reach this one, or `null` if it is mounted and advertises none. */
  readonly getAdvertisedUrl: () => string | null;
  /** Returns true once shutdown has started. */
  readonly isStopping: () => boolean;
  /** Records a mutation that did not go through the runner. */
  readonly onMutation: (mutation: Mutation) => void;
  applyContext(): ApplyContext;
}

/** The context of a route handler. */
export interface RouteContext extends ServerContext {
  /** The sender of the request, which is authorized for the route. */
  readonly caller: Caller;
  /** The sender's details for the audit log. */
  readonly origin: Origin;
  /** True if the caller may see secrets, such as the password hashes of ACL users and the values in commands. */
  readonly isAdmin: boolean;
  /** Checks whether the caller has closed the connection. */
  readonly isAbandoned: () => boolean;
}

/** The value of a successful response. `contentType` replaces the default of a text response. */
export interface Success<T> {
  readonly ok: true;
  readonly value: T;
  readonly contentType?: string;
}

/** The response to a dry run. `plan` is `null` if the change would have no effect. */
export interface DryRunReply {
  readonly ok: true;
  readonly plan: ClusterPlan | null;
}

type RoutesWith<Properties> = {
  [N in BrokerRouteName]: BrokerContract[N] extends Properties ? N : never;
}[BrokerRouteName];

/**
 * The result of a route handler. A route with an ETag may return a pre-rendered document. An error is sent with the
 * status that belongs to its code.
 */
export type RouteReply<N extends BrokerRouteName> =
  | Success<RouteResponse<N> | (N extends RoutesWith<{ hasEtag: true }> ? JsonDocument : never)>
  | (N extends RoutesWith<{ hasDryRun: true }> ? DryRunReply : never)
  | StoreError;

/** Handles a validated request. A thrown `BrokerError` is sent as an error response. */
export type RouteHandler<N extends BrokerRouteName> = (
  context: RouteContext,
  request: RouteRequest<N>,
) => RouteReply<N> | Promise<RouteReply<N>>;

/** The handlers of all routes with a tag. `watch` and `events` need the connection, so they are added separately. */
export type RouteHandlers<Tag extends RouteTag> = {
  readonly [N in Exclude<RoutesWith<{ tag: Tag }>, 'watch' | 'events'>]: RouteHandler<N>;
};

/** A successful response with an empty body. */
export const EMPTY: Success<undefined> = ok(undefined);

/** Applies a mutation and responds with an empty body on success. */
export async function mutate(
  context: RouteContext,
  command: StoreCommand,
): Promise<Success<undefined> | StoreError> {
  const { outcome } = await context.runner.run(command, context.origin);
  return outcome.ok ? EMPTY : outcome;
}

/** Returns the cluster with a name, or throws CLUSTER_NOT_FOUND. */
export function requireCluster({ runner }: RouteContext, text: string): StoredCluster {
  const name = parseClusterName(text);
  const cluster = name === null ? undefined : runner.state.clusters.get(name);
  if (cluster !== undefined) return cluster;
  throw new BrokerError('CLUSTER_NOT_FOUND', 'cluster not found');
}

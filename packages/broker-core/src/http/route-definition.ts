import type { RequestListener } from 'node:http';
import { parsePayload, type BrokerRouteName, type StoredCluster } from '@undermoon/broker-api';
import {
  parseClusterName,
  parseNodeAddress,
  type ClusterName,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import type { z } from 'zod';
import type { ApplyContext, StoreCommand, StoreError } from '../core/state/command.ts';
import { BrokerError } from '../errors.ts';
import type { ResolvedBrokerOptions } from '../options.ts';
import type { AuditLog } from '../store/audit-log.ts';
import type { DocumentCache } from '../store/document-cache.ts';
import type { JsonDocument } from '../store/document.ts';
import type { BrokerMetrics } from '../store/metrics.ts';
import type { Mutation, Origin } from '../store/mutation.ts';
import type { ReporterRegistry } from '../store/reporter-registry.ts';
import type { Replicator } from '../store/standby-push.ts';
import type { RoleRecovery } from '../store/role-recovery.ts';
import type { ScaleJobs } from '../store/scale-jobs.ts';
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
  readonly reporters: ReporterRegistry;
  readonly recovery: RoleRecovery;
  readonly metrics: BrokerMetrics;
  readonly audit: AuditLog;
  /** Serves the requests of in-process clients. */
  readonly handler: RequestListener;
  /** The rendered OpenAPI document. */
  readonly apiDocument: JsonDocument;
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
}

/** The inputs of a route handler. */
export interface RouteCall {
  readonly params: Readonly<Record<string, string>>;
  readonly query: unknown;
  /** The parsed JSON body, for routes that accept one. */
  readonly body: unknown;
  /** True if the caller may see secrets, such as the password hashes of ACL users. */
  readonly isAdmin: boolean;
  /** Checks whether the caller has closed the connection. */
  readonly isAbandoned: () => boolean;
}

/** The result of a route handler. An error is sent with the status that belongs to its code. */
export type RouteReply =
  | { readonly ok: true; readonly kind: 'empty' }
  | { readonly ok: true; readonly kind: 'text'; readonly text: string; readonly type?: string }
  | { readonly ok: true; readonly kind: 'json'; readonly value: unknown }
  | { readonly ok: true; readonly kind: 'document'; readonly document: JsonDocument }
  | StoreError;

/** A route and its handler. */
export interface RouteDefinition {
  readonly route: BrokerRouteName;
  /** Omit for routes without a body. `dump` raises the size limit to `dumpBytesMax`. */
  readonly body?: 'json' | 'dump';
  /** Set if the handler may take longer than the idle timeout of a connection. */
  readonly isLongRunning?: true;
  /** A thrown `BrokerError` is sent as an error response. The helpers below rely on that. */
  handle(context: RouteContext, call: RouteCall): RouteReply | Promise<RouteReply>;
}

/** A successful response with an empty body. */
export const EMPTY: RouteReply = { ok: true, kind: 'empty' };

/** Applies a mutation and responds with an empty body on success. */
export async function mutate(context: RouteContext, command: StoreCommand): Promise<RouteReply> {
  const { outcome } = await context.runner.run(command, context.origin);
  return outcome.ok ? EMPTY : outcome;
}

/** Creates a JSON response that is serialized for this request. */
export function json(value: unknown): RouteReply {
  return { ok: true, kind: 'json', value };
}

/** Creates a plain-text response. */
export function text(value: string): RouteReply {
  return { ok: true, kind: 'text', text: value };
}

/** Creates a response from a pre-rendered document. It is compressed if the client accepts gzip. */
export function document(rendered: JsonDocument): RouteReply {
  return { ok: true, kind: 'document', document: rendered };
}

/** Parses the cluster name in the path. The cluster need not exist. */
export function parseNameParam({ params }: RouteCall): ClusterName {
  const name = parseClusterName(params['name']);
  if (name !== null) return name;
  const message = 'name: expected 1 to 31 characters out of A-Z a-z 0-9 @ - _';
  throw new BrokerError('INVALID_CLUSTER_NAME', message, { field: 'name' });
}

/** Returns the cluster named in the path, or throws CLUSTER_NOT_FOUND. */
export function requireCluster({ runner }: RouteContext, { params }: RouteCall): StoredCluster {
  const name = parseClusterName(params['name']);
  const cluster = name === null ? undefined : runner.state.clusters.get(name);
  if (cluster !== undefined) return cluster;
  throw new BrokerError('CLUSTER_NOT_FOUND', 'cluster not found');
}

/** Parses the proxy address in the path. */
export function parseAddressParam({ params }: RouteCall): NodeAddress {
  const address = parseNodeAddress(params['address']);
  if (address !== null) return address;
  throw new BrokerError('PROXY_NOT_FOUND', 'address: not a registered proxy');
}

/** Validates the request body. Throws INVALID_BODY. */
export function parseBody<T>({ body }: RouteCall, schema: z.ZodType<T>): T {
  const parsed = parsePayload(schema, body);
  if (parsed.ok) return parsed.value;
  throw new BrokerError(parsed.code, parsed.message, { field: parsed.field });
}

/** Validates the query parameters. Throws INVALID_QUERY. */
export function parseQuery<T>({ query }: RouteCall, schema: z.ZodType<T>): T {
  const parsed = parsePayload(schema, query);
  if (parsed.ok) return parsed.value;
  throw new BrokerError('INVALID_QUERY', parsed.message, { field: parsed.field });
}

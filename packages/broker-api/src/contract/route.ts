import type { z } from 'zod';
import type { BrokerErrorCode } from '../codes.ts';
import { flagSchema } from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';

/** The roles for people and programs, which is all but `join`. */
export const TOKEN_ROLES = ['read', 'backup', 'operate', 'admin'] as const;

/**
 * - `read`: status, metrics and the audit log, without secrets.
 * - `backup`: `read`, plus the users of a cluster with their password hashes, and backup reports.
 * - `operate`: `read`, plus scaling, migrations, drain, failover, cluster configuration, key statistics, and the slow log
 *   without values.
 * - `admin`: everything above, and all other administration.
 * - `join`: only fetching the payload that is stored with the token.
 */
export type TokenRole = (typeof TOKEN_ROLES)[number] | 'join';

/** Checks whether a role has the rights of another. `backup` and `operate` do not include each other. */
export function includesRole(role: TokenRole, needed: TokenRole | 'public'): boolean {
  if (role === needed || needed === 'public') return true;
  return role !== 'join' && needed !== 'join' && (role === 'admin' || needed === 'read');
}

/** HTTP methods used by the API. */
export type BrokerMethod = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/** The tokens that may use a route. */
export interface RouteAccess {
  /** The least role that a token needs. A `public` route needs no token. Defaults to `admin`. */
  readonly role?: TokenRole | 'public' | undefined;
  /**
   * Admits tokens that are limited to some clusters, which are rejected by default:
   * - `cluster`: if the `:name` parameter is one of their clusters.
   * - `proxy`: if the proxy in the `:address` parameter belongs to one of their clusters.
   * - `filtered`: always, because the handler omits other clusters from its response.
   */
  readonly scope?: 'cluster' | 'proxy' | 'filtered' | undefined;
  /** The key names, values or password hashes in its response. The audit log records who reads them, under this name. */
  readonly reveals?: 'key-stats' | 'slow-log' | 'users' | 'metadata' | undefined;
}

/** A route's method and path template. Path parameters are written as `:name`. */
export interface BrokerRoute extends RouteAccess {
  readonly method: BrokerMethod;
  readonly path: string;
}

/** The section of the OpenAPI document that a route belongs to. */
export type RouteTag = 'broker' | 'clusters' | 'users' | 'migrations' | 'proxies' | 'failures';

/** The definition of a route. The broker's validation, the client's `call` and the OpenAPI document derive from it. */
export interface RouteContract extends BrokerRoute {
  readonly summary: string;
  /**
   * A path parameter that the handler only looks up, so that a malformed value is treated like an unknown one. All
   * others are validated according to their name.
   */
  readonly lookup?: 'name' | 'address';
  readonly query?: z.ZodType;
  readonly body?: z.ZodType;
  /** The JSON body of a 200 response. Without it or `textType`, the body is empty. */
  readonly response?: z.ZodType;
  /** The media type of a response that is not JSON. If there is also a `response`, the `Accept` header selects one. */
  readonly textType?: 'text/plain' | 'text/event-stream';
  /** Error codes specific to this route. The generic ones are added automatically. */
  readonly codes?: readonly BrokerErrorCode[];
  /** The codes that replace INVALID_BODY for some fields. */
  readonly fieldCodes?: Readonly<Record<string, BrokerErrorCode>>;
  /** Its query is `dry_run`, with which it changes nothing and responds with a `ClusterPlan`. */
  readonly hasDryRun?: true;
  /** Sends an ETag and responds with 304 to a matching `If-None-Match`. */
  readonly hasEtag?: true;
  /** Raises the size limit of the body to the broker's `dumpBytesMax`. */
  readonly hasLargeBody?: true;
  /** The response may take longer than the idle timeout of a connection. */
  readonly isLongRunning?: true;
  /** True if the route changes the store. Defaults to `true` for every method except GET. */
  readonly isMutation?: boolean;
}

/** Routes by name, each with the tag of its group. */
export type RouteGroup<Tag, Routes> = {
  readonly [N in keyof Routes]: Routes[N] & { readonly tag: Tag };
};

const dryRunSchema = wireObject({ isDryRun: flagSchema }, { isDryRun: 'dry_run' });

/** Defines a group of routes. */
export function defineRoutes<
  Tag extends RouteTag,
  const Routes extends Record<string, RouteContract>,
>(
  tag: Tag,
  // The intersection makes a misspelled property a type error.
  routes: Routes & {
    [N in keyof Routes]: Record<Exclude<keyof Routes[N], keyof RouteContract>, never>;
  },
): RouteGroup<Tag, Routes> {
  const entries = Object.entries<RouteContract>(routes).map(([name, route]) => [
    name,
    { ...route, tag, ...(route.hasDryRun && { query: dryRunSchema }) },
  ]);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the names are unchanged
  return Object.fromEntries(entries) as RouteGroup<Tag, Routes>;
}

/** How long a drain or a balance moves masters one by one. The rest then move together, so that the request ends. */
export const SWITCHOVERS_MS_MAX = 30_000;

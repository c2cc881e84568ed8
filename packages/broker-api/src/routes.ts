import type { z } from 'zod';
import { BROKER_STATUS, type BrokerErrorCode } from './codes.ts';
import { AUDIT_ROUTES } from './contract/audit.ts';
import { BACKUP_ROUTES } from './contract/backups.ts';
import { STANDBY_ROUTES } from './contract/standby.ts';
import { OPERATION_ROUTES } from './contract/broker.ts';
import { CLUSTER_ROUTES } from './contract/clusters.ts';
import { FAILURE_ROUTES } from './contract/failures.ts';
import { LINK_ROUTES } from './contract/links.ts';
import { METADATA_ROUTES } from './contract/metadata.ts';
import { MIGRATION_ROUTES } from './contract/migrations.ts';
import { listParameters, type ParameterNames, type ParameterValue } from './contract/parameters.ts';
import { PROXY_ROUTES } from './contract/proxies.ts';
import { REBALANCE_ROUTES } from './contract/rebalance.ts';
import type { RouteContract } from './contract/route.ts';
import { TIMELINE_ROUTES } from './contract/timeline.ts';
import { TOKEN_ROUTES } from './contract/tokens.ts';
import { USER_ROUTES } from './contract/users.ts';
import { parsePayload, parseRequestBody } from './payloads/parse-payload.ts';

/** The path prefix of the versioned API routes. */
export const API_PREFIX = '/api/v3';

/** Page size that the client uses to fetch a complete listing. */
export const PAGE_SIZE = 100;

/** Header that carries a coordinator's reporter ID on every request. */
export const REPORTER_HEADER = 'undermoon-reporter';

/**
 * Header with which a coordinator announces that its circuit breaker is open. The value gives the unreachable and the
 * total number of proxies, such as `5/6`. See `MassFailure`.
 */
export const MASS_FAILURE_HEADER = 'undermoon-mass-failure';

/** The request header in which a coordinator lists the proxies that have missed its last probe, separated by commas. */
export const UNREACHABLE_HEADER = 'undermoon-unreachable';

/**
 * The type of `BROKER_ROUTES`. An inferred type would lose the doc comments of the fields in the declaration file.
 * @internal
 */
export type BrokerContract = typeof OPERATION_ROUTES &
  typeof TOKEN_ROUTES &
  typeof AUDIT_ROUTES &
  typeof TIMELINE_ROUTES &
  typeof METADATA_ROUTES &
  typeof CLUSTER_ROUTES &
  typeof MIGRATION_ROUTES &
  typeof REBALANCE_ROUTES &
  typeof USER_ROUTES &
  typeof BACKUP_ROUTES &
  typeof STANDBY_ROUTES &
  typeof PROXY_ROUTES &
  typeof FAILURE_ROUTES &
  typeof LINK_ROUTES;

/** The `RouteContract` of each route of the broker's HTTP API, by name. */
export const BROKER_ROUTES: BrokerContract = {
  ...OPERATION_ROUTES,
  ...TOKEN_ROUTES,
  ...AUDIT_ROUTES,
  ...TIMELINE_ROUTES,
  ...METADATA_ROUTES,
  ...CLUSTER_ROUTES,
  ...MIGRATION_ROUTES,
  ...REBALANCE_ROUTES,
  ...USER_ROUTES,
  ...BACKUP_ROUTES,
  ...STANDBY_ROUTES,
  ...PROXY_ROUTES,
  ...FAILURE_ROUTES,
  ...LINK_ROUTES,
};

/** The name of a route, which is its `operationId` in the OpenAPI document. */
export type BrokerRouteName = keyof BrokerContract;

/** @internal */
export type RequestParts<R extends RouteContract> = {
  readonly params: {
    readonly [K in ParameterNames<R['path']>]: R extends { lookup: K } ? string : ParameterValue<K>;
  };
  readonly query: R extends { hasDryRun: true }
    ? { readonly isDryRun: boolean }
    : z.output<R['query']>;
  readonly body: z.output<R['body']>;
};

/** The validated `params`, `query` and `body` of a request to a route. */
export type RouteRequest<N extends BrokerRouteName> = RequestParts<BrokerContract[N]>;

/** The value of a route's successful response. */
export type RouteResponse<N extends BrokerRouteName> = BrokerContract[N] extends {
  response: infer S;
}
  ? z.output<S>
  : BrokerContract[N] extends { textType: string }
    ? string
    : undefined;

/** The reason why a request does not match its route. */
export interface RequestError {
  readonly ok: false;
  readonly code: BrokerErrorCode;
  readonly message: string;
  /** The invalid parameter, or the path of the invalid field. */
  readonly field?: string;
}

/** Validates the path parameters, the decoded JSON body and the query of a request, in that order. */
export function parseRequest<N extends BrokerRouteName>(
  name: N,
  request: {
    readonly params?: Readonly<Record<string, string>>;
    readonly query: unknown;
    readonly body?: unknown;
  },
): { readonly ok: true; readonly value: RouteRequest<N> } | RequestError {
  const route: RouteContract = BROKER_ROUTES[name];
  const params: Record<string, unknown> = {};
  for (const [field, { parse, reason, code = 'INVALID_REQUEST' }] of listParameters(route.path)) {
    const text = request.params?.[field] ?? '';
    params[field] = field === route.lookup ? text : parse(text);
    if (params[field] !== null) continue;
    return {
      ok: false,
      code,
      message: `${field}: ${reason}`,
      ...(BROKER_STATUS[code] === 400 && { field }),
    };
  }
  const body = route.body && parseRequestBody(route.body, request.body);
  if (body?.ok === false) return { ...body, code: route.fieldCodes?.[body.field] ?? body.code };
  const query = route.query && parsePayload(route.query, request.query);
  if (query?.ok === false) return { ...query, code: 'INVALID_QUERY' };
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the type derives from the same schemas
  return { ok: true, value: { params, query: query?.value, body: body?.value } as RouteRequest<N> };
}

// undermoon 0.6.2 does not decode path segments, so RFC 3986 pchars and IPv6 brackets must stay unescaped, as in
// `10.0.0.1:6001`.
const SEGMENT_ESCAPES = /[^A-Za-z0-9\-._~!$&'()*+,;=:@[\]]/gu;

/**
 * Builds a route's path from its parameters and query. Throws `RangeError` if a parameter is missing, empty, `.` or
 * `..`, because the path would then match another route.
 */
export function routePath(
  name: BrokerRouteName,
  params: Readonly<Record<string, string | number>> = {},
  query: Readonly<Record<string, string | number>> = {},
): string {
  const path = BROKER_ROUTES[name].path.replace(/:([A-Za-z]+)/g, (_, key: string) => {
    const value = String(params[key] ?? '');
    if (value === '' || value === '.' || value === '..') {
      throw new RangeError(`route ${name}: parameter ${key} is empty or a relative path`);
    }
    return value.replace(SEGMENT_ESCAPES, encodeURIComponent);
  });
  const pairs = Object.entries(query).map(([key, value]) => `${key}=${value}`);
  return pairs.length === 0 ? path : `${path}?${pairs.join('&')}`;
}

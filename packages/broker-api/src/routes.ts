import type { TokenRole } from './payloads/tokens.ts';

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
}

/** A route's method and path template. Path parameters are written as `:name`. */
export interface BrokerRoute extends RouteAccess {
  readonly method: BrokerMethod;
  readonly path: string;
}

/** The routes of the broker's HTTP API. */
export const BROKER_ROUTES = {
  health: { method: 'GET', path: '/healthz', role: 'public' },
  ready: { method: 'GET', path: '/readyz', role: 'public' },
  tokens: { method: 'GET', path: '/api/v3/tokens', role: 'admin' },
  createToken: { method: 'POST', path: '/api/v3/tokens/:tokenName', role: 'admin' },
  revokeToken: { method: 'DELETE', path: '/api/v3/tokens/:tokenName', role: 'admin' },
  metrics: { method: 'GET', path: '/metrics', role: 'read' },
  openApi: { method: 'GET', path: '/api/v3/openapi.json', role: 'public' },
  version: { method: 'GET', path: '/api/v3/version', role: 'read', scope: 'filtered' },
  brokers: { method: 'GET', path: '/api/v3/brokers', role: 'read', scope: 'filtered' },
  certificate: { method: 'GET', path: '/api/v3/certificate', role: 'read', scope: 'filtered' },
  metadata: { method: 'GET', path: '/api/v3/metadata', role: 'admin' },
  restoreMetadata: { method: 'PUT', path: '/api/v3/metadata', role: 'admin' },
  topology: { method: 'GET', path: '/api/v3/topology', role: 'read', scope: 'filtered' },
  clusterNames: { method: 'GET', path: '/api/v3/clusters/names', role: 'read', scope: 'filtered' },
  cluster: { method: 'GET', path: '/api/v3/clusters/meta/:name', role: 'read', scope: 'cluster' },
  createCluster: {
    method: 'POST',
    path: '/api/v3/clusters/meta/:name',
    role: 'admin',
    scope: 'cluster',
  },
  deleteCluster: {
    method: 'DELETE',
    path: '/api/v3/clusters/meta/:name',
    role: 'admin',
    scope: 'cluster',
  },
  clusterInfo: {
    method: 'GET',
    path: '/api/v3/clusters/info/:name',
    role: 'read',
    scope: 'cluster',
  },
  clusterMemory: {
    method: 'GET',
    path: '/api/v3/clusters/memory/:name',
    role: 'read',
    scope: 'cluster',
  },
  changeClusterConfig: {
    method: 'PATCH',
    path: '/api/v3/clusters/config/:name',
    role: 'operate',
    scope: 'cluster',
  },
  users: { method: 'GET', path: '/api/v3/clusters/users/:name', role: 'admin', scope: 'cluster' },
  user: {
    method: 'GET',
    path: '/api/v3/clusters/users/:name/:user',
    role: 'admin',
    scope: 'cluster',
  },
  setUser: {
    method: 'PUT',
    path: '/api/v3/clusters/users/:name/:user',
    role: 'admin',
    scope: 'cluster',
  },
  deleteUser: {
    method: 'DELETE',
    path: '/api/v3/clusters/users/:name/:user',
    role: 'admin',
    scope: 'cluster',
  },
  userStatus: {
    method: 'GET',
    path: '/api/v3/clusters/user_status/:name',
    role: 'read',
    scope: 'cluster',
  },
  relayUserRequest: {
    method: 'POST',
    path: '/api/v3/proxies/user_requests/:address',
    role: 'admin',
  },
  balanceCluster: {
    method: 'PUT',
    path: '/api/v3/clusters/balance/:name',
    role: 'operate',
    scope: 'cluster',
  },
  addNodes: {
    method: 'PATCH',
    path: '/api/v3/clusters/nodes/:name',
    role: 'operate',
    scope: 'cluster',
  },
  addNodesUpTo: {
    method: 'PUT',
    path: '/api/v3/clusters/nodes/:name',
    role: 'operate',
    scope: 'cluster',
  },
  deleteFreeNodes: {
    method: 'DELETE',
    path: '/api/v3/clusters/free_nodes/:name',
    role: 'operate',
    scope: 'cluster',
  },
  expandCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/expand/:name',
    role: 'operate',
    scope: 'cluster',
  },
  shrinkCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/shrink/:name/:nodeNumber',
    role: 'operate',
    scope: 'cluster',
  },
  scaleCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/auto/:name/:nodeNumber',
    role: 'operate',
    scope: 'cluster',
  },
  rebalanceCluster: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/rebalance/:name',
    role: 'operate',
    scope: 'cluster',
  },
  planRebalance: {
    method: 'GET',
    path: '/api/v3/clusters/rebalance_plan/:name',
    role: 'operate',
    scope: 'cluster',
  },
  moveSlots: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/move/:name',
    role: 'operate',
    scope: 'cluster',
  },
  migrations: {
    method: 'GET',
    path: '/api/v3/clusters/migrations/:name',
    role: 'read',
    scope: 'cluster',
  },
  pauseMigrations: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/pause/:name',
    role: 'operate',
    scope: 'cluster',
  },
  resumeMigrations: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/resume/:name',
    role: 'operate',
    scope: 'cluster',
  },
  cancelMigrations: {
    method: 'POST',
    path: '/api/v3/clusters/migrations/cancel/:name',
    role: 'operate',
    scope: 'cluster',
  },
  commitMigration: { method: 'PUT', path: '/api/v3/clusters/migrations', role: 'admin' },
  proxyAddresses: {
    method: 'GET',
    path: '/api/v3/proxies/addresses',
    role: 'read',
    scope: 'filtered',
  },
  proxy: { method: 'GET', path: '/api/v3/proxies/meta/:address', role: 'read', scope: 'filtered' },
  proxyStatus: {
    method: 'GET',
    path: '/api/v3/proxies/status/:address',
    role: 'read',
    scope: 'proxy',
  },
  addProxy: { method: 'POST', path: '/api/v3/proxies/meta', role: 'admin' },
  removeProxy: { method: 'DELETE', path: '/api/v3/proxies/meta/:address', role: 'admin' },
  drainProxy: {
    method: 'PUT',
    path: '/api/v3/proxies/drain/:address',
    role: 'operate',
    scope: 'proxy',
  },
  undrainProxy: {
    method: 'DELETE',
    path: '/api/v3/proxies/drain/:address',
    role: 'operate',
    scope: 'proxy',
  },
  drainedProxies: {
    method: 'GET',
    path: '/api/v3/proxies/drained/addresses',
    role: 'read',
    scope: 'filtered',
  },
  scrapeTargets: {
    method: 'GET',
    path: '/api/v3/prometheus/targets',
    role: 'read',
    scope: 'filtered',
  },
  failedProxies: {
    method: 'GET',
    path: '/api/v3/proxies/failed/addresses',
    role: 'read',
    scope: 'filtered',
  },
  failover: {
    method: 'POST',
    path: '/api/v3/proxies/failover/:address',
    role: 'operate',
    scope: 'proxy',
  },
  failoverV2: {
    method: 'POST',
    path: '/api/v2/proxies/failover/:address',
    role: 'operate',
    scope: 'proxy',
  },
  failovers: { method: 'GET', path: '/api/v3/failovers', role: 'read', scope: 'filtered' },
  syncShards: { method: 'POST', path: '/api/v3/shards/sync', role: 'admin' },
  failures: { method: 'GET', path: '/api/v3/failures', role: 'read', scope: 'filtered' },
  reportFailure: { method: 'POST', path: '/api/v3/failures/:address/:reporterId', role: 'admin' },
  withdrawReport: {
    method: 'DELETE',
    path: '/api/v3/failures/:address/:reporterId',
    role: 'admin',
  },
  checkResources: { method: 'POST', path: '/api/v3/resources/failures/check', role: 'read' },
  config: { method: 'GET', path: '/api/v3/config', role: 'read' },
  setConfig: { method: 'PUT', path: '/api/v3/config', role: 'admin' },
  epoch: { method: 'GET', path: '/api/v3/epoch', role: 'read', scope: 'filtered' },
  recoverEpochs: { method: 'PUT', path: '/api/v3/epoch/recovery', role: 'admin' },
  setEpoch: { method: 'PUT', path: '/api/v3/epoch/:epoch', role: 'admin' },
  watch: { method: 'GET', path: '/api/v3/watch', role: 'read' },
  events: { method: 'GET', path: '/api/v3/events', role: 'read', scope: 'filtered' },
  audit: { method: 'GET', path: '/api/v3/audit', role: 'read' },
} as const;

/** The name of a route. */
export type BrokerRouteName = keyof typeof BROKER_ROUTES;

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

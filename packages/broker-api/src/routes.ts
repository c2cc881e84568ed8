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

/** A route's method and path template. Path parameters are written as `:name`. */
export interface BrokerRoute {
  readonly method: BrokerMethod;
  readonly path: string;
}

/** The routes of the broker's HTTP API. */
export const BROKER_ROUTES = {
  health: { method: 'GET', path: '/healthz' },
  ready: { method: 'GET', path: '/readyz' },
  metrics: { method: 'GET', path: '/metrics' },
  openApi: { method: 'GET', path: '/api/v3/openapi.json' },
  version: { method: 'GET', path: '/api/v3/version' },
  brokers: { method: 'GET', path: '/api/v3/brokers' },
  metadata: { method: 'GET', path: '/api/v3/metadata' },
  restoreMetadata: { method: 'PUT', path: '/api/v3/metadata' },
  clusterNames: { method: 'GET', path: '/api/v3/clusters/names' },
  cluster: { method: 'GET', path: '/api/v3/clusters/meta/:name' },
  createCluster: { method: 'POST', path: '/api/v3/clusters/meta/:name' },
  deleteCluster: { method: 'DELETE', path: '/api/v3/clusters/meta/:name' },
  clusterInfo: { method: 'GET', path: '/api/v3/clusters/info/:name' },
  clusterMemory: { method: 'GET', path: '/api/v3/clusters/memory/:name' },
  changeClusterConfig: { method: 'PATCH', path: '/api/v3/clusters/config/:name' },
  balanceCluster: { method: 'PUT', path: '/api/v3/clusters/balance/:name' },
  users: { method: 'GET', path: '/api/v3/clusters/users/:name' },
  user: { method: 'GET', path: '/api/v3/clusters/users/:name/:user' },
  setUser: { method: 'PUT', path: '/api/v3/clusters/users/:name/:user' },
  deleteUser: { method: 'DELETE', path: '/api/v3/clusters/users/:name/:user' },
  userStatus: { method: 'GET', path: '/api/v3/clusters/user_status/:name' },
  relayUserRequest: { method: 'POST', path: '/api/v3/proxies/user_requests/:address' },
  addNodes: { method: 'PATCH', path: '/api/v3/clusters/nodes/:name' },
  addNodesUpTo: { method: 'PUT', path: '/api/v3/clusters/nodes/:name' },
  deleteFreeNodes: { method: 'DELETE', path: '/api/v3/clusters/free_nodes/:name' },
  expandCluster: { method: 'POST', path: '/api/v3/clusters/migrations/expand/:name' },
  shrinkCluster: { method: 'POST', path: '/api/v3/clusters/migrations/shrink/:name/:nodeNumber' },
  scaleCluster: { method: 'POST', path: '/api/v3/clusters/migrations/auto/:name/:nodeNumber' },
  rebalanceCluster: { method: 'POST', path: '/api/v3/clusters/migrations/rebalance/:name' },
  migrations: { method: 'GET', path: '/api/v3/clusters/migrations/:name' },
  pauseMigrations: { method: 'POST', path: '/api/v3/clusters/migrations/pause/:name' },
  resumeMigrations: { method: 'POST', path: '/api/v3/clusters/migrations/resume/:name' },
  cancelMigrations: { method: 'POST', path: '/api/v3/clusters/migrations/cancel/:name' },
  commitMigration: { method: 'PUT', path: '/api/v3/clusters/migrations' },
  proxyAddresses: { method: 'GET', path: '/api/v3/proxies/addresses' },
  proxy: { method: 'GET', path: '/api/v3/proxies/meta/:address' },
  addProxy: { method: 'POST', path: '/api/v3/proxies/meta' },
  removeProxy: { method: 'DELETE', path: '/api/v3/proxies/meta/:address' },
  drainProxy: { method: 'PUT', path: '/api/v3/proxies/drain/:address' },
  undrainProxy: { method: 'DELETE', path: '/api/v3/proxies/drain/:address' },
  drainedProxies: { method: 'GET', path: '/api/v3/proxies/drained/addresses' },
  failedProxies: { method: 'GET', path: '/api/v3/proxies/failed/addresses' },
  failover: { method: 'POST', path: '/api/v3/proxies/failover/:address' },
  failoverV2: { method: 'POST', path: '/api/v2/proxies/failover/:address' },
  failovers: { method: 'GET', path: '/api/v3/failovers' },
  syncShards: { method: 'POST', path: '/api/v3/shards/sync' },
  failures: { method: 'GET', path: '/api/v3/failures' },
  reportFailure: { method: 'POST', path: '/api/v3/failures/:address/:reporterId' },
  withdrawReport: { method: 'DELETE', path: '/api/v3/failures/:address/:reporterId' },
  checkResources: { method: 'POST', path: '/api/v3/resources/failures/check' },
  config: { method: 'GET', path: '/api/v3/config' },
  setConfig: { method: 'PUT', path: '/api/v3/config' },
  epoch: { method: 'GET', path: '/api/v3/epoch' },
  recoverEpochs: { method: 'PUT', path: '/api/v3/epoch/recovery' },
  setEpoch: { method: 'PUT', path: '/api/v3/epoch/:epoch' },
  watch: { method: 'GET', path: '/api/v3/watch' },
  audit: { method: 'GET', path: '/api/v3/audit' },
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

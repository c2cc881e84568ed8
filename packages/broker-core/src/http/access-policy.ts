// The authorization policy. Nothing else in the broker decides whether a caller may use a route.
import { createHash, randomBytes } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import {
  BROKER_ROUTES,
  type BrokerRoute,
  type RouteAccess,
  type TimelineEvent,
  type TokenGrant,
} from '@undermoon/broker-api';
import { includesRole } from '@undermoon/broker-api/internal';
import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import type { Clock } from '@undermoon/runtime';
import {
  hasLocalHostHeader,
  isLoopbackHost,
  readBearerToken,
  type Secret,
} from '@undermoon/runtime/node';
import type { Authorize } from '../authorize.ts';
import { isExpired } from '../core/operations/token-ops.ts';
import type { StoreState } from '../core/state/model.ts';
import { BrokerError } from '../errors.ts';

/** The sender of a request and its rights. */
export interface Caller extends TokenGrant {
  /** The name in the audit log. */
  readonly actor: string;
  /** The payload of its token, if that has the role `join`. */
  readonly payload?: string;
}

export interface AccessOptions {
  readonly token: Secret | null;
  readonly authorize: Authorize | null;
  readonly allowUnauthenticatedControl: boolean;
  readonly clock: Clock;
}

export interface AccessRequest {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  readonly params: Readonly<Record<string, string>>;
  readonly query: object;
  readonly route: RouteAccess;
  /** How the request arrived: on the broker's port, through `broker.handler`, or from `broker.client`. */
  readonly entry: 'listener' | 'handler' | 'in-process';
  /** The local host of the listener, or of the connection to the application's server. */
  readonly host: string;
  /** The caller that the application's `authorize` callback identified, if any. */
  readonly identity: Caller | null;
}

/** The part of a request that identifies its sender. */
export interface Sender extends Pick<AccessRequest, 'headers' | 'entry' | 'host' | 'identity'> {
  /** The address in the audit log. */
  readonly remoteAddress: string;
}

const BOOTSTRAP: Caller = { actor: 'bootstrap', role: 'admin', clusters: null };
const APPLICATION: Caller = { actor: 'application', role: 'admin', clusters: null };
/** On a broker without a token, nothing distinguishes an administrator from other callers. */
const ANONYMOUS_ADMIN: Caller = { actor: 'anonymous', role: 'admin', clusters: null };
const ANONYMOUS: Caller = { actor: 'anonymous', role: 'read', clusters: null };

/** The routes that an undermoon 0.6.2 coordinator uses. It cannot send a token. */
const LEGACY_COORDINATOR_ROUTES: ReadonlySet<RouteAccess> = new Set<BrokerRoute>([
  BROKER_ROUTES.clusterNames,
  BROKER_ROUTES.cluster,
  BROKER_ROUTES.proxyAddresses,
  BROKER_ROUTES.proxy,
  BROKER_ROUTES.failedProxies,
  BROKER_ROUTES.failures,
  BROKER_ROUTES.reportFailure,
  BROKER_ROUTES.failover,
  BROKER_ROUTES.failoverV2,
  BROKER_ROUTES.commitMigration,
]);

/** Makes a leaked token recognizable to secret scanners. */
const TOKEN_PREFIX = 'umt_';
const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);

/** Identifies the sender of a request and checks that it may use the route. Throws UNAUTHORIZED or FORBIDDEN. */
export function authorize(
  options: AccessOptions,
  state: StoreState,
  request: AccessRequest,
): Caller {
  const { headers, route } = request;
  if (request.entry === 'in-process') return APPLICATION;
  if (!isAuthenticating(options)) return admitWithoutAuthentication(options, request);
  if (route.role === 'public') return ANONYMOUS;
  if (headers.authorization === undefined && request.identity === null) {
    // A coordinator never forces a failover, which can lose data.
    const isLegacy = LEGACY_COORDINATOR_ROUTES.has(route) && !('force' in request.query);
    if (options.allowUnauthenticatedControl && isLegacy) return admitAnonymous(request, ANONYMOUS);
  }
  const caller = authenticate(options, state, request);
  checkRole(caller, route);
  checkScope(caller, state, request);
  return caller;
}

/** Identifies the sender of a denied request. It is `anonymous` unless its credentials are valid. */
export function findDeniedCaller(
  options: AccessOptions,
  state: StoreState,
  sender: Sender,
): Caller {
  try {
    return sender.identity ?? findTokenCaller(options, state, readBearerToken(sender.headers));
  } catch {
    return ANONYMOUS;
  }
}

/** Checks whether the broker tells callers apart. Otherwise, every caller that it admits is an administrator. */
export function isAuthenticating(options: AccessOptions): boolean {
  return options.token !== null || options.authorize !== null;
}

/** Checks whether a request has the bootstrap token, or claims to have a stored one. */
export function hasBrokerToken({ token }: AccessOptions, headers: IncomingHttpHeaders): boolean {
  return hasStoredToken(headers) || isBootstrap(token, readBearerToken(headers));
}

/** Checks whether a request claims to have a token from the broker's state, as opposed to its configuration. */
export function hasStoredToken(headers: IncomingHttpHeaders): boolean {
  return readBearerToken(headers).startsWith(TOKEN_PREFIX);
}

/** Generates the secret of a new token, and the hash under which it is stored. */
export function generateToken(): { readonly secret: string; readonly hash: string } {
  const secret = `${TOKEN_PREFIX}${randomBytes(32).toString('base64url')}`;
  return { secret, hash: hashToken(secret) };
}

/** Replaces the secrets of stored tokens in a text, such as a URL. */
export function redactTokens(text: string): string {
  return text.replaceAll(/umt_[\w-]{43}/g, '(redacted)');
}

/** Checks whether the caller may see a cluster. `null` stands for the free proxies. */
function canSeeCluster({ clusters }: Caller, name: string | null): boolean {
  return clusters === null || clusters.some((each) => each === name);
}

/** Checks whether the caller may see a proxy. A token that is limited to clusters sees only their members. */
export function canSeeProxy(caller: Caller, state: StoreState, address: NodeAddress): boolean {
  return canSeeCluster(caller, state.proxies.get(address)?.cluster ?? null);
}

/** Checks whether the caller may see an event. The name of a deleted cluster may already have been given to another team. */
export function canSeeEvent(caller: Caller, state: StoreState, event: TimelineEvent): boolean {
  if (caller.clusters === null) return true;
  const name = caller.clusters.find((each) => each === event.cluster);
  return name !== undefined && (state.clusters.has(name) || event.kind === 'cluster-deleted');
}

/** Returns the part of the state that the caller may see. */
export function getVisibleState(caller: Caller, state: StoreState): StoreState {
  if (caller.clusters === null) return state;
  const isVisible = (address: NodeAddress): boolean => canSeeProxy(caller, state, address);
  return {
    ...state,
    clusters: new Map([...state.clusters].filter(([name]) => canSeeCluster(caller, name))),
    proxies: new Map([...state.proxies].filter(([address]) => isVisible(address))),
    failedProxies: new Set([...state.failedProxies].filter(isVisible)),
    failures: new Map([...state.failures].filter(([address]) => isVisible(address))),
    backups: new Map([...(state.backups ?? [])].filter(([name]) => canSeeCluster(caller, name))),
    timeline: state.timeline?.filter((event) => canSeeEvent(caller, state, event)),
  };
}

function authenticate(options: AccessOptions, state: StoreState, request: AccessRequest): Caller {
  const { headers, identity } = request;
  if (identity !== null) {
    // A browser adds cookies and basic authentication to the requests of any site, but never a bearer token.
    if (readBearerToken(headers) === '') checkOrigin(request);
    return identity;
  }
  if (options.authorize !== null && !hasBrokerToken(options, headers)) {
    throw new BrokerError('UNAUTHORIZED', 'the credentials are missing or invalid');
  }
  if (headers.authorization === undefined) {
    throw new BrokerError(
      'UNAUTHORIZED',
      'this broker requires a token; send the header "Authorization: Bearer <token>"',
    );
  }
  return findTokenCaller(options, state, readBearerToken(headers));
}

function isBootstrap(bootstrap: Secret | null, secret: string): boolean {
  return bootstrap !== null && secret !== '' && bootstrap.matches(secret);
}

function findTokenCaller(options: AccessOptions, { tokens }: StoreState, secret: string): Caller {
  if (isBootstrap(options.token, secret)) return BOOTSTRAP;
  // The time that this comparison takes can reveal only a prefix of a hash, which is of no use.
  const hash = hashToken(secret);
  for (const token of tokens.values()) {
    if (token.hash !== hash || isExpired(token, options.clock.now() / 1000)) continue;
    const { name, role, clusters, payload } = token;
    return { actor: `token:${name}`, role, clusters, ...(payload !== undefined && { payload }) };
  }
  throw new BrokerError(
    'UNAUTHORIZED',
    'the token is invalid, expired or revoked; create a new one with "undermoon token create"',
  );
}

function checkRole(caller: Caller, { role = 'admin' }: RouteAccess): void {
  if (includesRole(caller.role, role)) return;
  const command = role === 'join' ? 'machine invite' : `token create <name> --role ${role}`;
  throw new BrokerError(
    'FORBIDDEN',
    `this request needs the role ${role}, but ${caller.actor} has the role ${caller.role}; use a token from "undermoon ${command}"`,
  );
}

// The error does not depend on whether the cluster or proxy exists.
function checkScope(caller: Caller, state: StoreState, { route, params }: AccessRequest): void {
  if (caller.clusters === null || route.scope === 'filtered') return;
  if (route.scope === 'cluster' && canSeeCluster(caller, params['name'] ?? null)) return;
  const address = route.scope === 'proxy' ? parseNodeAddress(params['address']) : null;
  if (address !== null && canSeeProxy(caller, state, address)) return;
  const fix = route.scope === undefined ? 'is not limited to clusters' : 'covers this cluster';
  throw new BrokerError(
    'FORBIDDEN',
    `${caller.actor} is limited to the clusters ${caller.clusters.join(', ')}; use a token that ${fix}`,
  );
}

// Protected mode. The broker's own port is on loopback. It cannot tell who reaches the application's server, because a
// reverse proxy on the same host makes every caller look local.
function admitWithoutAuthentication(options: AccessOptions, request: AccessRequest): Caller {
  if (request.entry === 'listener' || options.allowUnauthenticatedControl) {
    return admitAnonymous(request, ANONYMOUS_ADMIN);
  }
  if (request.route.role === 'public') return ANONYMOUS;
  throw new BrokerError(
    'FORBIDDEN',
    'broker.handler serves no API requests without authentication; pass token or authorize to createBroker',
  );
}

// A web page can send requests to any address that its browser reaches, but it has no token.
function admitAnonymous(request: AccessRequest, caller: Caller): Caller {
  const { host, headers } = request;
  // DNS rebinding gives a web page a name of its own for a loopback address, and with it the same origin.
  if (isLoopbackHost(host) && !hasLocalHostHeader(headers)) {
    throw new BrokerError(
      'FORBIDDEN',
      'without a token, a broker on a loopback address accepts only localhost or an IP address as Host',
    );
  }
  checkOrigin(request);
  return caller;
}

function checkOrigin({ method, headers }: AccessRequest): void {
  if (SAFE_METHODS.has(method) || !isCrossOrigin(headers)) return;
  throw new BrokerError(
    'FORBIDDEN',
    'without a token, cross-origin requests cannot change anything',
  );
}

/** Detects cross-site request forgery as Go's `CrossOriginProtection` does. Only browsers send these headers. */
function isCrossOrigin({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): boolean {
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return origin !== undefined && (!URL.canParse(origin) || new URL(origin).host !== host);
}

function hashToken(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

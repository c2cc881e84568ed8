import { BROKER_ROUTES, type MetaSnapshot, type RouteAccess } from '@undermoon/broker-api';
import {
  MASS_FAILURE_HEADER,
  parseMassFailure,
  REPORTER_HEADER,
  UNREACHABLE_HEADER,
} from '@undermoon/broker-api/internal';
import { LoginThrottle, sleep } from '@undermoon/runtime';
import type { ConnectionLimit } from '@undermoon/runtime/node';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { BrokerError } from '../errors.ts';
import { isShared } from '../persistence/meta-storage.ts';
import {
  authorize,
  findDeniedCaller,
  hasBrokerToken,
  hasStoredToken,
  isAuthenticating,
  type AccessRequest,
  type Caller,
  type Sender,
} from './access-policy.ts';
import { isDiagnosticRead, tryRefresh } from './diagnostic-reads.ts';
import { identifyCaller } from './identify-caller.ts';
import { findDelegatingSender, isInProcess, MONITOR } from './in-process-client.ts';
import { isMounted } from './mount.ts';
import { FORWARDED_HEADER, getOrigin, getPeerAddress, getRemoteAddress } from './request-origin.ts';
import type { ServerContext } from './route-definition.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    readonly access?: RouteAccess;
    /** With a shared storage, the request is forwarded to the leader even if it is a read. */
    readonly needsLeader?: boolean;
  }
}

/** Any valid token may learn that a route does not exist. */
const UNKNOWN_ROUTE: RouteAccess = { role: 'read', scope: 'filtered' };

/** The results of the application's `authorize` callback. */
const identities = new WeakMap<FastifyRequest, Caller | null>();

/** Authorizes every request to the server before its body is read, and audits denials and reads of sensitive data. */
export function addAccessHook(
  app: FastifyInstance,
  context: ServerContext,
  limit: ConnectionLimit,
): void {
  const throttle = new LoginThrottle(context.options.clock, context.options.logger);
  // Handlers deny requests too, such as the actions of the console.
  app.addHook('onError', async (request, _reply, error) => auditDenial(context, request, error));
  app.addHook('onRequest', async (request, reply) => {
    try {
      await refreshTokens(context, request);
      await identify(context, request);
      const caller = getCaller(context, request);
      const { role, clusters } = caller;
      auditRead(context, request, caller);
      if (getAccess(request).role !== 'public') {
        throttle.recordSuccess(request.raw.socket);
        limit.authenticate(request.raw.socket);
      }
      // Only such a caller can be a coordinator.
      if (role !== 'admin' || clusters !== null) return;
      limit.protect(request.raw.socket);
      trackReporter(context, request);
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'UNAUTHORIZED') {
        reply.header('www-authenticate', 'Bearer realm="undermoon"');
        await delayFailedLogin(context, reply, throttle);
      }
      // Node.js would otherwise receive and discard a body of any size, to reuse the connection.
      if (mayHaveLargeBody(context, request)) reply.header('connection', 'close');
      throw error;
    }
  });
}

/**
 * Returns the sender of a request. It is authorized again on each call, because its token may have been revoked while
 * the request was in progress. Throws UNAUTHORIZED or FORBIDDEN.
 */
export function getCaller(context: ServerContext, request: FastifyRequest): Caller {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the router produces both objects for every request
  const { params, query } = request as Pick<AccessRequest, 'params' | 'query'>;
  const call = { method: request.method, params, query, route: getAccess(request) };
  return authorizeSender(context, getSender(context, request), call);
}

/** Checks that a sender may make a call. Throws UNAUTHORIZED or FORBIDDEN. */
export function authorizeSender(
  { options, runner }: ServerContext,
  { headers, entry, host, identity }: Sender,
  call: Omit<AccessRequest, keyof Sender>,
): Caller {
  return authorize(options, runner.state, { ...call, headers, entry, host, identity });
}

/** Returns the credentials of a request. If the console makes it for a user, they are those of that user. */
export function getSender({ options }: ServerContext, request: FastifyRequest): Sender {
  const { headers, raw } = request;
  const entry = getEntry(request);
  return (
    findDelegatingSender(raw.socket) ?? {
      headers,
      entry,
      // A Unix socket has no address, and no browser can reach it directly.
      host:
        entry === 'listener'
          ? options.host
          : (raw.socket.localAddress ?? '').replace(/^::ffff:/, ''),
      identity: identities.get(request) ?? null,
      remoteAddress: getRemoteAddress(request, options.token),
    }
  );
}

/** Runs the application's `authorize` callback if the request needs it, and keeps the result for `getCaller`. */
export async function identify({ options }: ServerContext, request: FastifyRequest): Promise<void> {
  if (options.authorize === null || getAccess(request).role === 'public') return;
  if (getEntry(request) === 'in-process' || hasBrokerToken(options, request.headers)) return;
  identities.set(request, await identifyCaller(options.authorize, request.raw, options));
}

// Only the route's template and known names are recorded, because the URL can contain anything, even a token.
function auditDenial(context: ServerContext, request: FastifyRequest, error: unknown): void {
  if (!(error instanceof BrokerError)) return;
  if (error.code !== 'UNAUTHORIZED' && error.code !== 'FORBIDDEN') return;
  const { options, runner, audit } = context;
  const { clusters, proxies, globalEpoch }: MetaSnapshot = runner.state;
  const { name = '', address = '' } = getParams(request);
  const caller = findDeniedCaller(options, runner.state, getSender(context, request));
  audit.addDenial(getOrigin(request, caller, options.token), error.code, globalEpoch, {
    cluster: clusters.get(name)?.name ?? null,
    proxy: proxies.get(address)?.proxyAddress ?? null,
    reporter: null,
    detail: `method=${request.method} route=${request.routeOptions.url ?? 'unknown'}`,
  });
}

function auditRead(context: ServerContext, request: FastifyRequest, caller: Caller): void {
  const { reveals } = getAccess(request);
  if (reveals === undefined || findDelegatingSender(request.raw.socket) === MONITOR) return;
  const { options, runner, audit } = context;
  const { clusters, proxies, globalEpoch }: MetaSnapshot = runner.state;
  const { name = '', address = '' } = getParams(request);
  const cluster = clusters.get(name)?.name ?? proxies.get(address)?.cluster ?? null;
  const detail = `data=${reveals} role=${caller.role}`;
  audit.addRead(getOrigin(request, caller, options.token), globalEpoch, cluster, detail);
}

function getParams({ params }: FastifyRequest): AccessRequest['params'] {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the router produces it for every request
  return params as AccessRequest['params'];
}

function getEntry({ raw }: FastifyRequest): AccessRequest['entry'] {
  if (isInProcess(raw.socket)) return 'in-process';
  return isMounted(raw) ? 'handler' : 'listener';
}

function getAccess({ routeOptions: { url, config } }: FastifyRequest): RouteAccess {
  if (url === undefined) return UNKNOWN_ROUTE;
  return config.access ?? {};
}

// Another broker may just have created or revoked the token.
async function refreshTokens({ options }: ServerContext, request: FastifyRequest): Promise<void> {
  const { storage, readAgeMsMax } = options;
  const { role } = getAccess(request);
  if (!isAuthenticating(options) || role === 'public' || !isShared(storage)) return;
  if (!hasStoredToken(request.headers)) return;
  if (isDiagnosticRead(request)) return void (await tryRefresh(storage, options));
  try {
    await storage.refresh(readAgeMsMax);
  } catch (error) {
    // Metrics are needed most while the storage is down, so they are served to the tokens that were last known.
    if (request.routeOptions.url !== BROKER_ROUTES.metrics.path) throw error;
  }
}

// Every reporter raises the quorum, so invented ones could stop all failovers.
function trackReporter({ reporters }: ServerContext, request: FastifyRequest): void {
  const { headers } = request;
  const reporterId = headers[REPORTER_HEADER];
  if (typeof reporterId !== 'string' || reporterId === '') return;
  const value = headers[MASS_FAILURE_HEADER];
  const host = String(headers[FORWARDED_HEADER] ?? getPeerAddress(request));
  reporters.markActive(reporterId, {
    host,
    socket: request.raw.socket,
    unreachable: headers[UNREACHABLE_HEADER]?.toString().split(','),
  });
  reporters.setMassFailure(reporterId, typeof value === 'string' ? parseMassFailure(value) : null);
}

// Only rejections are delayed, so an attacker cannot slow down valid callers that share its address.
async function delayFailedLogin(
  { options: { clock } }: ServerContext,
  reply: FastifyReply,
  throttle: LoginThrottle,
): Promise<void> {
  const { request } = reply;
  if (request.headers.authorization === undefined) return;
  const delayMs = throttle.recordFailure(getPeerAddress(request), request.raw.socket);
  if (throttle.mustClose(request.raw.socket)) reply.header('connection', 'close');
  if (delayMs > 0) await sleep(clock, delayMs);
}

function mayHaveLargeBody({ options }: ServerContext, { headers }: FastifyRequest): boolean {
  const length = Number(headers['content-length'] ?? 0);
  return length > options.bodyBytesMax || headers['transfer-encoding'] !== undefined;
}

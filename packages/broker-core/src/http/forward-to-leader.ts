import { BROKER_ROUTES, type BrokerErrorCode, type BrokerMethod } from '@undermoon/broker-api';
import {
  CONSOLE_TIME_HEADER,
  errorBodySchema,
  MASS_FAILURE_HEADER,
  parsePayloadText,
  REPORTER_HEADER,
  toBrokerUrl,
  UNREACHABLE_HEADER,
} from '@undermoon/broker-api/internal';
import { createConnector } from '@undermoon/broker-api/internal/http';
import { explainTlsError, type Clock, type Logger } from '@undermoon/runtime';
import type { Secret, TlsContext } from '@undermoon/runtime/node';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { Agent, type Dispatcher, request as sendRequest } from 'undici';
import type { Authorize } from '../authorize.ts';
import { BrokerError } from '../errors.ts';
import { isDiagnosticRead, tryRefresh } from './diagnostic-reads.ts';
import { MONITOR, findDelegatingSender, isFromMonitor } from './in-process-client.ts';
import { FORWARDED_HEADER, getOriginHeaders } from './request-origin.ts';
import type { SharedStorage, Writer } from '../persistence/meta-storage.ts';

/** Options for `Forwarding`. */
export interface ForwardingOptions {
  readonly storage: SharedStorage;
  /** Maximum staleness of reads served from memory. With 0, every read checks the storage. */
  readonly readAgeMsMax: number;
  /** Maximum time that a mutation waits for a leader to accept it. */
  readonly forwardTimeoutMs: number;
  /** Maximum time to wait for the leader's response. */
  readonly forwardResponseTimeoutMs: number;
  readonly responseBytesMax: number;
  readonly authorize: Authorize | null;
  readonly token: Secret | null;
  readonly tls: TlsContext;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A `timed` read depends on the current time or on the active reporters, so the leader should serve it. */
type Access = 'local' | 'read' | 'timed' | 'write';
type OtherWriter = Extract<Writer, { readonly kind: 'other' }>;

const LEADER_WAIT_MS = 100;
const CONNECT_TIMEOUT_MS = 1000;

const FORWARDED_REQUEST_HEADERS = [
  'content-type',
  'accept',
  'accept-encoding',
  'authorization',
  'if-none-match',
  'user-agent',
  // The leader tracks the active coordinators, whether they have suspended reporting, and what they do not reach.
  REPORTER_HEADER,
  MASS_FAILURE_HEADER,
  UNREACHABLE_HEADER,
];
/**
 * Headers that describe the client's connection or body encoding. They include its origin: this broker has checked
 * that against `Host`, which differs at the leader.
 */
const CONNECTION_HEADER =
  /^(host|connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|expect|content-length|content-encoding|origin|sec-fetch-.*|:.*)$/;
const FORWARDED_RESPONSE_HEADERS = [
  'content-type',
  'content-encoding',
  'vary',
  'etag',
  'www-authenticate',
  'cache-control',
  'x-content-type-options',
  CONSOLE_TIME_HEADER,
];

/**
 * Lets clients use any broker of a shared storage. Reads first refresh the local state, and mutations are forwarded
 * to the leader.
 */
export class Forwarding {
  readonly #options: ForwardingOptions;
  readonly #agent: Agent;

  constructor(options: ForwardingOptions) {
    this.#options = options;
    this.#agent = new Agent({
      connect: createConnector(options.tls, Math.min(options.forwardTimeoutMs, CONNECT_TIMEOUT_MS)),
      headersTimeout: options.forwardResponseTimeoutMs,
      bodyTimeout: options.forwardResponseTimeoutMs,
      maxResponseSize: options.responseBytesMax,
    });
  }

  /** Installs the forwarding hook in front of all routes. */
  install(app: FastifyInstance): void {
    app.addHook('preHandler', async (request, reply) => {
      const { storage, readAgeMsMax } = this.#options;
      // This fails with STORE_TOO_NEW, so that the client turns to another broker.
      if (
        storage.upgradeReason !== undefined &&
        (isDiagnosticRead(request) || classifyAccess(request) === 'write')
      )
        await storage.refresh(0);
      if (isDiagnosticRead(request)) {
        // A leader's console has its own data, and only the timeline comes from the storage.
        const isOwn =
          storage.writer.kind === 'self' && request.routeOptions.url !== BROKER_ROUTES.events.path;
        if (
          isOwn ||
          !(await tryRefresh(storage, this.#options)) ||
          isFromMonitor(request.raw.socket)
        )
          return;
        return this.#readFromLeader(request, reply, storage.writer);
      }
      const access = classifyAccess(request);
      const ageMsMax = isDocumentForProxies(request) ? 0 : readAgeMsMax;
      if (access === 'read' || access === 'timed') await storage.refresh(ageMsMax);
      if (storage.writer.kind === 'self') return;
      // The response is local, so that it never waits for a lost leader.
      if (storage.writer.kind === 'other' && isCoordinatorPoll(request))
        this.#send(request, storage.writer).catch(() => undefined);
      if (access === 'timed') return this.#readFromLeader(request, reply, storage.writer);
      if (access === 'write') return this.#forward(request, reply);
    });
  }

  close(): Promise<void> {
    return this.#agent.destroy();
  }

  // Returns `undefined` if this broker has become the leader, so that the local route handles the request.
  async #forward(request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply | undefined> {
    const { storage, forwardTimeoutMs, clock } = this.#options;
    if (request.headers[FORWARDED_HEADER] !== undefined)
      throw noLeader('this broker is not the leader');
    const deadline = clock.monotonicMs() + forwardTimeoutMs;
    for (;;) {
      const { writer } = storage;
      if (writer.kind === 'self') return undefined;
      const leftMs = deadline - clock.monotonicMs();
      if (leftMs <= 0) throw noLeader('there is no reachable leader');
      if (writer.kind === 'other' && (await this.#tryForward(request, reply, writer))) {
        return reply;
      }
      await storage.writerChange(
        writer,
        AbortSignal.timeout(Math.ceil(Math.min(leftMs, LEADER_WAIT_MS))),
      );
    }
  }

  // Falls back to the local route and clock if no leader responds.
  async #readFromLeader(
    request: FastifyRequest,
    reply: FastifyReply,
    writer: Writer,
  ): Promise<FastifyReply | undefined> {
    if (writer.kind !== 'other' || request.headers[FORWARDED_HEADER] !== undefined)
      return undefined;
    try {
      return (await this.#tryForward(request, reply, writer)) ? reply : undefined;
    } catch (error) {
      if (error instanceof BrokerError) return undefined;
      throw error;
    }
  }

  // Returns false if the leader did not apply the request, which is then safe to retry.
  async #tryForward(
    request: FastifyRequest,
    reply: FastifyReply,
    leader: OtherWriter,
  ): Promise<boolean> {
    let response: ForwardedResponse;
    let isSent = false;
    try {
      const dispatcher = this.#agent.compose(observeStart(() => (isSent = true)));
      response = await this.#send(request, leader, dispatcher);
    } catch (cause) {
      const tlsProblem = explainTlsError(String(cause));
      if (tlsProblem !== null) {
        throw new BrokerError('EXTERNAL', `cannot connect to the leader: ${tlsProblem}`, { cause });
      }
      // The connection has failed, or the leader has changed before there was one.
      if (!isSent) return false;
      this.#options.logger.warn(
        { leader: leader.url, error: cause },
        'forwarded request to the leader failed',
      );
      const message = 'the leader did not respond; the change may or may not have been applied';
      throw new BrokerError('EXTERNAL_TIMEOUT', message, { cause });
    }
    if (response.status === 409 || response.status === 503) {
      const errorBody = parsePayloadText(errorBodySchema, response.body.toString());
      if (errorBody.ok && NOT_APPLIED.has(errorBody.value.error)) return false;
    }
    reply.code(response.status).headers(response.headers).send(response.body);
    return true;
  }

  // The leader calls `authorize` again, and any header may hold the caller's credentials.
  #listForwardedHeaders({ headers }: FastifyRequest): readonly string[] {
    if (this.#options.authorize === null) return FORWARDED_REQUEST_HEADERS;
    return Object.keys(headers).filter((name) => !CONNECTION_HEADER.test(name));
  }

  // Aborts when the leader changes: the old leader can no longer write and may never respond.
  async #send(
    request: FastifyRequest,
    leader: OtherWriter,
    dispatcher: Dispatcher = this.#agent,
  ): Promise<ForwardedResponse> {
    const { storage, forwardResponseTimeoutMs, tls } = this.#options;
    // This broker's mode decides on TLS, as for every other connection that it opens.
    const url = toBrokerUrl(leader.url.replace('http://', ''), tls);
    const done = new AbortController();
    const replaced = new AbortController();
    const abortOnLeaderChange = async (): Promise<void> => {
      await storage.writerChange(leader, done.signal);
      replaced.abort(new Error('the leader changed'));
    };
    void abortOnLeaderChange();
    try {
      const response = await sendRequest(`${url}${request.url}`, {
        method: getMethod(request),
        dispatcher,
        signal: AbortSignal.any([replaced.signal, AbortSignal.timeout(forwardResponseTimeoutMs)]),
        headers: {
          ...pickHeaders(request.headers, this.#listForwardedHeaders(request)),
          ...getOriginHeaders(request, this.#options.token),
        },
        body: Buffer.isBuffer(request.body) ? request.body : null,
      });
      const body = Buffer.from(await response.body.arrayBuffer());
      const headers = pickHeaders(response.headers, FORWARDED_RESPONSE_HEADERS);
      return { status: response.statusCode, headers, body };
    } finally {
      done.abort();
    }
  }
}

/** Calls `onStart` when a request is about to be written. One that has failed before that never is. */
function observeStart(onStart: () => void): Dispatcher.DispatcherComposeInterceptor {
  return (dispatch) => (options, handler) => {
    const start = handler.onRequestStart?.bind(handler);
    handler.onRequestStart = (...args) => {
      onStart();
      start?.(...args);
    };
    return dispatch(options, handler);
  };
}

interface ForwardedResponse {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: Buffer;
}

const NOT_APPLIED: ReadonlySet<string> = new Set(['RETRY', 'NOT_RUNNING']);

// The config route is local, because each broker has its own list of standby brokers.
const LOCAL_PATHS: ReadonlySet<string> = new Set([
  BROKER_ROUTES.version.path,
  BROKER_ROUTES.release.path,
  BROKER_ROUTES.config.path,
  BROKER_ROUTES.health.path,
  BROKER_ROUTES.certificate.path,
  BROKER_ROUTES.clock.path,
  // The readiness route queries the storage itself, so that it can report why that fails.
  BROKER_ROUTES.ready.path,
]);

const TIMED_PATHS: ReadonlySet<string> = new Set([
  BROKER_ROUTES.failures.path,
  BROKER_ROUTES.failovers.path,
  BROKER_ROUTES.members.path,
  BROKER_ROUTES.stopBlocker.path,
]);

const DOCUMENT_PATHS: ReadonlySet<string> = new Set([
  BROKER_ROUTES.cluster.path,
  BROKER_ROUTES.proxy.path,
]);

// A coordinator initializes a restarted proxy with what it reads, and stale roles could then cause split brain.
function isDocumentForProxies({ headers, routeOptions }: FastifyRequest): boolean {
  return headers[REPORTER_HEADER] !== undefined && DOCUMENT_PATHS.has(routeOptions.url ?? '');
}

// An idle coordinator sends nothing else for seconds, and the leader must count it for the failure quorum.
function isCoordinatorPoll({ headers, routeOptions }: FastifyRequest): boolean {
  const isDirect = headers[FORWARDED_HEADER] === undefined;
  return isDirect && REPORTER_HEADER in headers && routeOptions.url === BROKER_ROUTES.epoch.path;
}

function classifyAccess(request: FastifyRequest): Access {
  const path = request.routeOptions.url ?? '';
  const { needsLeader } = request.routeOptions.config;
  if (needsLeader !== undefined) return needsLeader ? 'write' : 'local';
  if (LOCAL_PATHS.has(path)) return 'local';
  if (!path.startsWith('/api/')) return 'local';
  if (path === BROKER_ROUTES.proxyKeys.path) return 'read';
  if (request.method !== 'GET' && request.method !== 'HEAD') return 'write';
  // A follower's monitor is there for the time when the leader is gone.
  if (findDelegatingSender(request.raw.socket) === MONITOR) return 'read';
  return TIMED_PATHS.has(path) && request.method === 'GET' ? 'timed' : 'read';
}

function getMethod(request: FastifyRequest): BrokerMethod {
  const { method } = request;
  if (method === 'HEAD') return 'GET';
  if (method === 'GET' || method === 'PUT' || method === 'PATCH' || method === 'DELETE')
    return method;
  return 'POST';
}

function pickHeaders(
  headers: Readonly<Record<string, string | string[] | undefined>>,
  names: readonly string[],
): Record<string, string> {
  const entries = names.flatMap((name) => {
    const value = headers[name];
    return typeof value === 'string' ? [[name, value] as const] : [];
  });
  return Object.fromEntries(entries);
}

function noLeader(message: string): BrokerError {
  const code: BrokerErrorCode = 'RETRY';
  return new BrokerError(code, `${message}; try again`);
}

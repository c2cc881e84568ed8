import type { Socket } from 'node:net';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { explainTlsError, getErrorCode, isInstance } from '@undermoon/runtime';
import { Agent, errors, type Dispatcher } from 'undici';
import { isBrokerErrorCode } from '../codes.ts';
import { formatMassFailure } from '../contract/failures.ts';
import type { BrokerMethod } from '../contract/route.ts';
import { errorBodySchema } from '../payloads/error-body.ts';
import { parsePayloadText } from '../payloads/parse-payload.ts';
import { MASS_FAILURE_HEADER, REPORTER_HEADER, UNREACHABLE_HEADER } from '../routes.ts';
import { toBrokerUrl } from './connection.ts';
import { createConnector, trackConnecting } from './connector.ts';
import { BrokerClientError, type BrokerClientErrorCode } from './errors.ts';
import type { BrokerHeaders, ResolvedClientOptions } from './options.ts';

const gunzipAsync = promisify(gunzip);

/** An HTTP request to a broker. */
export interface ExchangeRequest {
  readonly method: BrokerMethod;
  readonly path: string;
  /** The JSON body, if any. */
  readonly body?: unknown;
  /** Time added to the timeout, for long-running requests. */
  readonly waitMs?: number | undefined;
  /** Aborts the request, which then fails with BROKER_UNREACHABLE. */
  readonly signal?: AbortSignal | undefined;
}

/** A complete response with a 2xx status. */
export interface ExchangeResponse {
  readonly broker: string;
  readonly status: number;
  readonly text: string;
}

interface RawResponse {
  readonly status: number;
  readonly encoding: string;
  readonly bytes: Buffer;
}

/** Sends HTTP requests to brokers over pooled connections and maps failures to `BrokerClientError`. */
export class BrokerExchange {
  readonly #dispatcher: Dispatcher;
  readonly #options: ResolvedClientOptions;
  readonly #inFlight = new Set<AbortController>();
  readonly #connecting = new Set<Socket>();
  #isClosed = false;

  constructor(options: ResolvedClientOptions) {
    this.#options = options;
    this.#dispatcher =
      options.dispatcher ??
      new Agent({
        connect: trackConnecting(createConnector(options.tls, options.timeoutMs), this.#connecting),
        connections: options.connectionsMax,
        bodyTimeout: options.timeoutMs,
      });
  }

  /**
   * Sends one request. Rejects with a `BrokerClientError` that has the broker's code for a non-2xx status, or
   * BROKER_UNREACHABLE, BROKER_TIMEOUT or BAD_RESPONSE.
   */
  async send(broker: string, exchange: ExchangeRequest): Promise<ExchangeResponse> {
    const limitMs = this.#options.timeoutMs + (exchange.waitMs ?? 0);
    const controller = new AbortController();
    const abort = (): void => controller.abort(exchange.signal?.reason);
    const expire = (): void => controller.abort(new DOMException('timed out', 'TimeoutError'));
    const timer = setTimeout(expire, limitMs).unref();
    exchange.signal?.addEventListener('abort', abort);
    if (exchange.signal?.aborted === true) abort();
    if (this.#isClosed) controller.abort(new errors.ClientDestroyedError());
    this.#inFlight.add(controller);
    let response: RawResponse;
    try {
      response = await this.#request(broker, exchange, limitMs, controller.signal);
    } catch (error) {
      throw connectionError(broker, exchange, error);
    } finally {
      clearTimeout(timer);
      exchange.signal?.removeEventListener('abort', abort);
      this.#inFlight.delete(controller);
    }
    const { status, encoding, bytes } = response;
    const text = await this.#decode(broker, encoding, bytes);
    if (status < 200 || status > 299) throw responseError(broker, exchange, status, text);
    return { broker, status, text };
  }

  /** Rejects requests in flight, and closes the connections unless they belong to the caller's dispatcher. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const controller of this.#inFlight) controller.abort(new errors.ClientDestroyedError());
    if (this.#options.dispatcher !== null) return;
    const destroyed = this.#dispatcher.destroy();
    // undici leaves them to their timeout, which would keep a command from exiting while a broker's host is down.
    for (const socket of this.#connecting) socket.destroy(new errors.ClientDestroyedError());
    await destroyed;
  }

  async #request(
    broker: string,
    exchange: ExchangeRequest,
    limitMs: number,
    signal: AbortSignal,
  ): Promise<RawResponse> {
    const { tls, dispatcher, responseBytesMax } = this.#options;
    signal.throwIfAborted();
    const custom = await unlessAborted(Promise.resolve(this.#options.headers()), signal);
    const { origin, pathname, search } = new URL(`${toBrokerUrl(broker, tls)}${exchange.path}`);
    const pending = this.#dispatcher.request({
      origin,
      path: `${pathname}${search}`,
      method: exchange.method,
      headersTimeout: limitMs,
      signal,
      headers: this.#buildHeaders(exchange, custom),
      body: exchange.body === undefined ? null : JSON.stringify(exchange.body),
    });
    // undici ignores the signal while it connects. The own agent has a connect timeout, whose error also proves that
    // the request was not sent, so only the caller's signal ends that wait.
    const end = dispatcher === null ? exchange.signal : signal;
    const { statusCode, headers, body } = await (end ? unlessAborted(pending, end) : pending);
    const chunks: Buffer[] = [];
    let length = 0;
    for await (const chunk of body as AsyncIterable<Buffer>) {
      length += chunk.length;
      if (length > responseBytesMax) throw new errors.ResponseExceededMaxSizeError();
      chunks.push(chunk);
    }
    const encoding = String(headers['content-encoding'] ?? 'identity').toLowerCase();
    return { status: statusCode, encoding, bytes: Buffer.concat(chunks) };
  }

  #buildHeaders({ body }: ExchangeRequest, custom: BrokerHeaders): Record<string, string> {
    const { reporterId, token, acceptGzip } = this.#options;
    const massFailure = this.#options.massFailure();
    const unreachable = this.#options.unreachableProxies().join();
    return {
      ...Object.fromEntries(
        Object.entries(custom).map(([name, value]) => [name.toLowerCase(), value]),
      ),
      'accept-encoding': acceptGzip ? 'gzip' : 'identity',
      ...(token === null ? {} : { authorization: `Bearer ${token.current}` }),
      ...(reporterId === null ? {} : { [REPORTER_HEADER]: reporterId() }),
      ...(massFailure === null ? {} : { [MASS_FAILURE_HEADER]: formatMassFailure(massFailure) }),
      ...(unreachable === '' ? {} : { [UNREACHABLE_HEADER]: unreachable }),
      ...(body === undefined ? {} : { 'content-type': 'application/json' }),
    };
  }

  async #decode(broker: string, encoding: string, bytes: Buffer): Promise<string> {
    if (encoding === 'identity') return bytes.toString();
    if (encoding !== 'gzip') {
      const message = `${broker} used unsupported encoding ${encoding}`;
      throw new BrokerClientError('BAD_RESPONSE', message, { broker });
    }
    try {
      const options = { maxOutputLength: this.#options.responseBytesMax };
      return (await gunzipAsync(bytes, options)).toString();
    } catch (cause) {
      const message = `${broker} sent a corrupt or oversized gzip body`;
      throw new BrokerClientError('BAD_RESPONSE', message, { broker, cause });
    }
  }
}

function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- the caller chose the reason
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    void promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

const TIMEOUT_CODES: ReadonlySet<string> = new Set([
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_BODY_TIMEOUT',
]);

function connectionError(broker: string, exchange: ExchangeRequest, cause: unknown): Error {
  const context = `${exchange.method} ${exchange.path} at ${broker}`;
  const code = getErrorCode(cause);
  if (TIMEOUT_CODES.has(code) || (isInstance(cause, Error) && cause.name === 'TimeoutError')) {
    return new BrokerClientError('BROKER_TIMEOUT', `${context}: timed out`, { broker, cause });
  }
  if (code === 'UND_ERR_RES_EXCEEDED_MAX_SIZE' || cause instanceof errors.HTTPParserError) {
    const reason = code === '' ? 'not HTTP' : code;
    return new BrokerClientError('BAD_RESPONSE', `${context}: ${reason}`, { broker, cause });
  }
  const explanation = explainTlsError(String(cause));
  if (explanation !== null) {
    const detail = { broker, cause, explanation };
    return new BrokerClientError('BROKER_TLS_FAILED', `${context}: ${explanation}`, detail);
  }
  const reason = code === '' ? String(cause) : code;
  return new BrokerClientError('BROKER_UNREACHABLE', `${context}: ${reason}`, { broker, cause });
}

function responseError(
  broker: string,
  exchange: ExchangeRequest,
  status: number,
  text: string,
): BrokerClientError {
  const context = `${exchange.method} ${exchange.path} at ${broker}: ${status}`;
  const body = parsePayloadText(errorBodySchema, text);
  if (!body.ok || !/^[A-Z_]+$/.test(body.value.error)) {
    return fallbackError(broker, context, status);
  }
  const { error: code, message, field, key, reason, command, differences } = body.value;
  const extra = { reason, command, differences, explanation: message || undefined };
  const detail = { broker, status, field: field ?? key, ...extra };
  // A newer broker has further codes. Its message still says what to do.
  const known = isBrokerErrorCode(code) ? code : (CODE_BY_STATUS[status] ?? 'RESPONSE_TOO_NEW');
  // The message of INVALID_CONFIG is only a code, as in undermoon 0.6.2.
  const summary = key === undefined ? code : `${code} for ${JSON.stringify(key)}`;
  return new BrokerClientError(
    known,
    `${context} ${summary}${message ? `: ${message}` : ''}`,
    detail,
  );
}

// undermoon 0.6.2, and gateways in front of a broker, send these statuses without an error code.
const CODE_BY_STATUS: Readonly<Record<number, BrokerClientErrorCode>> = {
  400: 'INVALID_REQUEST',
  401: 'UNAUTHORIZED',
  403: 'FORBIDDEN',
  413: 'BODY_TOO_LARGE',
  415: 'UNSUPPORTED_MEDIA_TYPE',
  502: 'BROKER_UNREACHABLE',
  503: 'BROKER_UNREACHABLE',
  504: 'BROKER_TIMEOUT',
};

function fallbackError(broker: string, context: string, status: number): BrokerClientError {
  if (status === 404 || status === 405) {
    const explanation = `the server at ${broker} is not a broker, or runs undermoon 0.6. Check the URL, or upgrade the broker as docs/guides/upgrade-from-0.6.md describes`;
    const detail = { broker, status, explanation };
    return new BrokerClientError('BROKER_UNSUPPORTED', `${context}: ${explanation}`, detail);
  }
  const code = CODE_BY_STATUS[status] ?? 'BAD_RESPONSE';
  return new BrokerClientError(code, `${context} without an error code`, { broker, status });
}

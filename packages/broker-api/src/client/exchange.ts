import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { explainTlsError } from '@undermoon/runtime';
import { Agent, errors, request } from 'undici';
import { isBrokerErrorCode, type BrokerErrorCode } from '../codes.ts';
import { errorBodySchema } from '../payloads/error-body.ts';
import { parsePayloadText } from '../payloads/parse-payload.ts';
import { formatMassFailure } from '../payloads/failovers.ts';
import { MASS_FAILURE_HEADER, REPORTER_HEADER, type BrokerMethod } from '../routes.ts';
import { createConnector, toBrokerUrl } from './connector.ts';
import { BrokerClientError } from './errors.ts';
import type { ResolvedClientOptions } from './options.ts';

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

/** Sends HTTP requests to brokers over pooled connections and maps failures to `BrokerClientError`. */
export class BrokerExchange {
  readonly #agent: Agent;
  readonly #options: ResolvedClientOptions;

  constructor(options: ResolvedClientOptions) {
    this.#options = options;
    this.#agent = new Agent({
      connect: createConnector(options.tls, options.timeoutMs),
      connections: options.connectionsMax,
      headersTimeout: options.timeoutMs,
      bodyTimeout: options.timeoutMs,
      maxResponseSize: options.responseBytesMax,
    });
  }

  /**
   * Sends one request. Rejects with a `BrokerClientError` that has the broker's code for a non-2xx status, or
   * BROKER_UNREACHABLE, BROKER_TIMEOUT or BAD_RESPONSE.
   */
  async send(broker: string, exchange: ExchangeRequest): Promise<ExchangeResponse> {
    let status: number;
    let bytes: Buffer;
    let encoding: string;
    const { reporterId, token, tls } = this.#options;
    const massFailure = this.#options.massFailure();
    const limitMs = this.#options.timeoutMs + (exchange.waitMs ?? 0);
    const limit = AbortSignal.timeout(limitMs);
    try {
      const response = await request(`${toBrokerUrl(broker, tls)}${exchange.path}`, {
        method: exchange.method,
        dispatcher: this.#agent,
        headersTimeout: limitMs,
        signal: exchange.signal === undefined ? limit : AbortSignal.any([limit, exchange.signal]),
        headers: {
          'accept-encoding': this.#options.acceptGzip ? 'gzip' : 'identity',
          ...(token === null ? {} : { authorization: `Bearer ${token.current}` }),
          ...(reporterId === null ? {} : { [REPORTER_HEADER]: reporterId() }),
          ...(massFailure === null
            ? {}
            : { [MASS_FAILURE_HEADER]: formatMassFailure(massFailure) }),
          ...(exchange.body === undefined ? {} : { 'content-type': 'application/json' }),
        },
        body: exchange.body === undefined ? null : JSON.stringify(exchange.body),
      });
      status = response.statusCode;
      encoding = String(response.headers['content-encoding'] ?? 'identity').toLowerCase();
      bytes = Buffer.from(await response.body.arrayBuffer());
    } catch (error) {
      throw connectionError(broker, exchange, error);
    }
    const text = await this.#decode(broker, encoding, bytes);
    if (status < 200 || status > 299) throw responseError(broker, exchange, status, text);
    return { broker, status, text };
  }

  /** Closes all connections and rejects requests in flight. */
  async close(): Promise<void> {
    await this.#agent.destroy();
  }

  async #decode(broker: string, encoding: string, bytes: Buffer): Promise<string> {
    if (encoding === 'identity') return bytes.toString();
    if (encoding !== 'gzip') {
      throw new BrokerClientError(
        'BAD_RESPONSE',
        `${broker} used unsupported encoding ${encoding}`,
        {
          broker,
        },
      );
    }
    try {
      const options = { maxOutputLength: this.#options.responseBytesMax };
      return (await gunzipAsync(bytes, options)).toString();
    } catch (cause) {
      throw new BrokerClientError(
        'BAD_RESPONSE',
        `${broker} sent a corrupt or oversized gzip body`,
        {
          broker,
          cause,
        },
      );
    }
  }
}

const TIMEOUT_CODES: ReadonlySet<string> = new Set([
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_BODY_TIMEOUT',
]);

function connectionError(broker: string, exchange: ExchangeRequest, cause: unknown): Error {
  const context = `${exchange.method} ${exchange.path} at ${broker}`;
  const code = getErrorCode(cause);
  if (TIMEOUT_CODES.has(code) || (cause instanceof Error && cause.name === 'TimeoutError')) {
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

function getErrorCode(error: unknown): string {
  if (typeof error !== 'object' || error === null || !('code' in error)) return '';
  return typeof error.code === 'string' ? error.code : '';
}

function responseError(
  broker: string,
  exchange: ExchangeRequest,
  status: number,
  text: string,
): BrokerClientError {
  const context = `${exchange.method} ${exchange.path} at ${broker}: ${status}`;
  const body = parsePayloadText(errorBodySchema, text);
  if (!body.ok || !isBrokerErrorCode(body.value.error)) {
    return fallbackError(broker, context, status);
  }
  const { error: code, message, field, key, reason, command, differences } = body.value;
  const extra = {
    ...(reason === undefined ? {} : { reason }),
    ...(command === undefined ? {} : { command }),
    ...(differences === undefined ? {} : { differences }),
    ...(message ? { explanation: message } : {}),
  };
  const detail = { broker, status, ...fieldDetail(field ?? key), ...extra };
  return new BrokerClientError(code, `${context} ${code}${message ? `: ${message}` : ''}`, detail);
}

// undermoon 0.6.2 sends these statuses with a plain-text body and no error code.
const CODE_BY_STATUS: Readonly<Record<number, BrokerErrorCode>> = {
  404: 'ROUTE_NOT_FOUND',
  405: 'METHOD_NOT_ALLOWED',
  413: 'BODY_TOO_LARGE',
  415: 'UNSUPPORTED_MEDIA_TYPE',
};

function fallbackError(broker: string, context: string, status: number): BrokerClientError {
  const code = CODE_BY_STATUS[status] ?? (status === 400 ? 'INVALID_REQUEST' : 'BAD_RESPONSE');
  return new BrokerClientError(code, `${context} without an error code`, { broker, status });
}

function fieldDetail(field: string | undefined): { readonly field?: string } {
  return field === undefined ? {} : { field };
}

import { parsePayload } from '@undermoon/broker-api';
import { type Clock, getErrorCode, sleep } from '@undermoon/runtime';
import { Agent, request } from 'undici';
import { z } from 'zod';
import { BrokerError } from '../../errors.ts';
import {
  base64,
  endOfPrefix,
  keepAliveSchema,
  leaseSchema,
  tokenSchema,
  transactionSchema,
  type EtcdResponse,
  type EtcdTransaction,
} from './etcd-wire.ts';

/** Credentials of an etcd user. */
export interface EtcdCredentials {
  readonly username: string;
  readonly password: string;
}

/** TLS certificates and key in PEM format. */
export interface EtcdTls {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** Options for `EtcdClient`. */
export interface EtcdClientOptions {
  /** `http://host:port` or `https://host:port`, at least one. */
  readonly endpoints: readonly string[];
  /** `null` disables authentication. */
  readonly credentials: EtcdCredentials | null;
  /** `null` uses the Node.js trust store and no client certificate. */
  readonly tls: EtcdTls | null;
  /** Timeout for one request to one endpoint. */
  readonly timeoutMs: number;
  readonly responseBytesMax: number;
  readonly clock: Clock;
}

const ROUND_PAUSE_MS = 50;
const ROUNDS_MAX = 3;

/**
 * Client for the etcd v3 JSON gateway. It uses one endpoint until that fails, then moves to the next. Any request
 * may be retried, so a transaction must compare something that it changes.
 *
 * Requests reject with EXTERNAL_TIMEOUT if no endpoint responds in time, and with EXTERNAL if etcd returns an
 * error.
 */
export class EtcdClient {
  readonly #options: EtcdClientOptions;
  readonly #agent: Agent;
  #current = 0;
  #isClosed = false;
  #token: string | null = null;

  constructor(options: EtcdClientOptions) {
    this.#options = options;
    const { timeoutMs, responseBytesMax, tls } = options;
    this.#agent = new Agent({
      connect: { timeout: timeoutMs, ...tls },
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      maxResponseSize: responseBytesMax,
    });
  }

  /** The current endpoint, which is tried first. */
  get endpoint(): string {
    return this.#options.endpoints[this.#current] ?? '';
  }

  transaction(transaction: EtcdTransaction): Promise<EtcdResponse> {
    return this.#call('/v3/kv/txn', transaction, transactionSchema);
  }

  grantLease(ttlSeconds: number): Promise<string> {
    return this.#call('/v3/lease/grant', { TTL: String(ttlSeconds) }, leaseSchema);
  }

  /** Renews a lease and returns its remaining TTL in seconds, or 0 if it has expired. */
  keepAlive(lease: string): Promise<number> {
    return this.#call('/v3/lease/keepalive', { ID: lease }, keepAliveSchema);
  }

  async revokeLease(lease: string): Promise<void> {
    await this.#call('/v3/lease/revoke', { ID: lease }, z.unknown());
  }

  /**
   * Calls `onChange` once the watch is established and whenever a key under `prefix` may have changed. Resolves
   * when etcd ends the watch, and rejects if the connection breaks or `signal` aborts.
   */
  async watch(prefix: string, onChange: () => void, signal: AbortSignal): Promise<void> {
    const range = { key: base64(prefix), range_end: base64(endOfPrefix(prefix)) };
    // Use a separate dispatcher, because the shared one limits idle time and response size.
    const agent = new Agent({
      connect: { timeout: this.#options.timeoutMs, ...this.#options.tls },
      headersTimeout: this.#options.timeoutMs,
      bodyTimeout: 0,
    });
    try {
      const { statusCode, body } = await request(`${this.endpoint}/v3/watch`, {
        method: 'POST',
        dispatcher: agent,
        signal,
        headers: this.#headers(),
        body: JSON.stringify({ create_request: range }),
      });
      if (statusCode !== 200) {
        throw new BrokerError('EXTERNAL', `etcd rejected the watch with status ${statusCode}`);
      }
      for await (const _data of body) onChange();
    } finally {
      await agent.destroy();
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#agent.destroy();
  }

  async #call<T>(path: string, body: unknown, schema: z.ZodType<T>): Promise<T> {
    const { endpoints, clock } = this.#options;
    const text = JSON.stringify(body);
    let failure: unknown;
    for (let attempt = 0; attempt < ROUNDS_MAX * endpoints.length; attempt++) {
      if (this.#isClosed) break;
      // Every endpoint fails during an etcd leader election, so pause between rounds.
      if (attempt > 0 && attempt % endpoints.length === 0) {
        await sleep(clock, ROUND_PAUSE_MS);
      }
      const endpoint = this.endpoint;
      try {
        return await this.#sendAuthenticated(endpoint, path, text, schema);
      } catch (error) {
        if (error instanceof BrokerError && error.code === 'EXTERNAL') throw error;
        failure = error;
        if (this.endpoint === endpoint) this.#current = (this.#current + 1) % endpoints.length;
      }
    }
    const reason = describeFailure(failure, this.endpoint);
    const message = `no response from any etcd endpoint (${endpoints.join(', ')}): ${reason}`;
    throw new BrokerError('EXTERNAL_TIMEOUT', message, { cause: failure });
  }

  // Tokens expire after a few minutes. If etcd rejects one, authenticate again and retry once.
  async #sendAuthenticated<T>(
    endpoint: string,
    path: string,
    text: string,
    schema: z.ZodType<T>,
  ): Promise<T> {
    const { credentials } = this.#options;
    if (credentials === null) return this.#send(endpoint, path, text, schema);
    this.#token ??= await this.#authenticate(endpoint, credentials);
    try {
      return await this.#send(endpoint, path, text, schema);
    } catch (error) {
      if (!(error instanceof InvalidTokenError)) throw error;
      this.#token = await this.#authenticate(endpoint, credentials);
      return this.#send(endpoint, path, text, schema);
    }
  }

  #authenticate(endpoint: string, { username, password }: EtcdCredentials): Promise<string> {
    this.#token = null;
    const text = JSON.stringify({ name: username, password });
    return this.#send(endpoint, '/v3/auth/authenticate', text, tokenSchema);
  }

  #headers(): Record<string, string> {
    const headers = { 'content-type': 'application/json' };
    return this.#token === null ? headers : { ...headers, authorization: this.#token };
  }

  async #send<T>(endpoint: string, path: string, text: string, schema: z.ZodType<T>): Promise<T> {
    const response = await request(`${endpoint}${path}`, {
      method: 'POST',
      dispatcher: this.#agent,
      signal: AbortSignal.timeout(this.#options.timeoutMs),
      headers: this.#headers(),
      body: text,
    });
    const responseText = await response.body.text();
    if (response.statusCode !== 200) throw toResponseError(response.statusCode, responseText);
    const parsed = parsePayload(schema, JSON.parse(responseText));
    if (parsed.ok) return parsed.value;
    throw new BrokerError('EXTERNAL', `unexpected response from etcd: ${parsed.message}`);
  }
}

// Transient errors (no leader, overload, timeout) that another endpoint or a later attempt may not have.
const RETRIED_STATUS: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504]);

function describeFailure(failure: unknown, endpoint: string): string {
  if (!(failure instanceof Error)) return 'the client is closed';
  // With TLS 1.3, a server rejects a client certificate by closing the connection after the handshake.
  const isTlsClosed = getErrorCode(failure) === 'UND_ERR_SOCKET' && endpoint.startsWith('https:');
  const hint = ' (etcd may require a trusted client certificate)';
  return `${failure.message}${isTlsClosed ? hint : ''}`;
}

/** etcd has reached its quota. It may still have applied the write that exceeded it. */
export class EtcdFullError extends BrokerError {}

class InvalidTokenError extends BrokerError {}

function toResponseError(status: number, responseText: string): Error {
  const message = `etcd responded with ${status}: ${responseText.slice(0, 300)}`;
  if (responseText.includes('database space exceeded')) {
    const text =
      'etcd is full (NOSPACE): compact and defragment it, then run "etcdctl alarm disarm"';
    return new EtcdFullError('EXTERNAL', text);
  }
  if (status === 401) return new InvalidTokenError('EXTERNAL', message);
  return RETRIED_STATUS.has(status) ? new Error(message) : new BrokerError('EXTERNAL', message);
}

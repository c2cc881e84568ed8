import { createConnector } from '@undermoon/broker-api/internal/http';
import { explainTlsError, getErrorMessage, isInstance } from '@undermoon/runtime';
import type { TlsContext } from '@undermoon/runtime/node';
import { Agent, errors, request } from 'undici';
import { BrokerError } from '../../errors.ts';
import type { DocumentStore, StoredDocument } from '../document-storage.ts';

/** Options for `HttpStore`. */
export interface HttpStoreOptions {
  readonly address: string;
  /** `null` connects in plaintext. */
  readonly tls: TlsContext | null;
  readonly name: string;
  readonly password: string;
  readonly timeoutMs: number;
  readonly responseBytesMax: number;
}

interface StoreResponse {
  readonly status: number;
  readonly text: string;
}

/** Client for the external HTTP store protocol of undermoon 0.6.2. */
export class HttpStore implements DocumentStore {
  readonly title: string;
  readonly #options: HttpStoreOptions;
  readonly #agent: Agent;
  readonly #url: string;
  readonly #authorization: string;

  constructor(options: HttpStoreOptions) {
    const { address, tls, name, password, timeoutMs, responseBytesMax } = options;
    this.#options = options;
    this.title = `external store ${address}`;
    this.#url = `${tls === null ? 'http' : 'https'}://${address}/api/v1/store/${encodeURIComponent(name)}`;
    this.#authorization = `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}`;
    this.#agent = new Agent({
      connect:
        tls === null ? { timeout: timeoutMs, allowH2: false } : createConnector(tls, timeoutMs),
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      maxResponseSize: responseBytesMax,
    });
  }

  async get(): Promise<StoredDocument | null> {
    const response = await this.#send('GET', null);
    if (response.status !== 200) throw this.#unexpected(response);
    const { version, store } = parseResponse(response.text);
    const isEmpty = typeof store !== 'object' || store === null || Object.keys(store).length === 0;
    return isEmpty ? null : { version, dump: store, text: response.text };
  }

  // Any other error status means that a state already exists.
  async initialise(dump: unknown): Promise<void> {
    const response = await this.#send('PUT', { version: null, store: dump });
    if (response.status === 401 || response.status === 403 || response.status === 404) {
      throw this.#unexpected(response);
    }
  }

  async put(version: string, dump: unknown): Promise<void> {
    const response = await this.#send('PUT', { version, store: dump });
    if (response.status >= 200 && response.status <= 299) return;
    if (response.status !== 409) throw this.#unexpected(response);
    throw new BrokerError('RETRY', 'another broker changed the external store; try again');
  }

  close(): Promise<void> {
    return this.#agent.destroy();
  }

  async #send(method: 'GET' | 'PUT', body: unknown): Promise<StoreResponse> {
    const { timeoutMs } = this.#options;
    try {
      const response = await request(this.#url, {
        method,
        dispatcher: this.#agent,
        signal: AbortSignal.timeout(timeoutMs),
        headers: {
          authorization: this.#authorization,
          ...(body === null ? {} : { 'content-type': 'application/json' }),
        },
        body: body === null ? null : JSON.stringify(body),
      });
      return { status: response.statusCode, text: await response.body.text() };
    } catch (cause) {
      if (isTimeout(cause)) {
        const message = `the external store did not respond within ${timeoutMs} ms`;
        throw new BrokerError('EXTERNAL_TIMEOUT', message, { cause });
      }
      const text = getErrorMessage(cause);
      const reason = explainTlsError(text) ?? text;
      throw new BrokerError('EXTERNAL', `cannot reach the external store: ${reason}`, {
        cause,
      });
    }
  }

  #unexpected({ status }: StoreResponse): BrokerError {
    const hint = HINTS[status] ?? '';
    return new BrokerError('EXTERNAL', `the external store responded with ${status}${hint}`);
  }
}

const HINTS: Readonly<Record<number, string>> = {
  401: '; check storage_name and storage_password',
  403: '; check storage_name and storage_password',
  404: '; check storage_name',
};

function parseResponse(text: string): { readonly version: string | null; readonly store: unknown } {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    if (!isInstance(cause, SyntaxError)) throw cause;
    throw new BrokerError('EXTERNAL', 'the external store did not respond with JSON', { cause });
  }
  if (typeof value !== 'object' || value === null) return { version: null, store: null };
  const { version = null, store = null } = value as { version?: unknown; store?: unknown };
  return { version: typeof version === 'string' && version !== '' ? version : null, store };
}

function isTimeout(error: unknown): boolean {
  return (
    error instanceof errors.HeadersTimeoutError ||
    error instanceof errors.BodyTimeoutError ||
    error instanceof errors.ConnectTimeoutError ||
    (error instanceof DOMException && error.name === 'TimeoutError')
  );
}

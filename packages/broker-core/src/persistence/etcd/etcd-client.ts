import { parsePayload } from '@undermoon/broker-api';
import { createConnector } from '@undermoon/broker-api/internal/http';
import { type Clock, sleep, type TlsOptions } from '@undermoon/runtime';
import { systemClock, TlsContext } from '@undermoon/runtime/node';
import { Agent, request, type Dispatcher } from 'undici';
import * as z from 'zod';
import { BrokerError, checkOptionNames } from '../../errors.ts';
import {
  describeFailure,
  isErrorMessage,
  NoGatewayError,
  toResponseError,
  TransientError,
} from './etcd-errors.ts';
import { EtcdLogin } from './etcd-login.ts';
import {
  base64,
  endOfPrefix,
  keepAliveSchema,
  leaseSchema,
  membersSchema,
  statusSchema,
  tokenSchema,
  transactionSchema,
  type EtcdMember,
  type EtcdResponse,
  type EtcdStatus,
  type EtcdTransaction,
} from './etcd-wire.ts';

/** Credentials of an etcd user. */
export interface EtcdCredentials {
  readonly username: string;
  readonly password: string;
}

/** Options for `EtcdClient`. */
export interface EtcdClientOptions {
  /** `http://host:port` or `https://host:port`, at least one. */
  readonly endpoints: readonly string[];
  /** By default, requests are not authenticated. */
  readonly credentials?: EtcdCredentials | null | undefined;
  /** The CA and the client certificate, which are reloaded for new connections. Default: the public CAs. */
  readonly tls?: TlsOptions | TlsContext | undefined;
  /** Timeout for one request to one endpoint. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
  /** Maximum size of a response. Default: 16 MiB. */
  readonly responseBytesMax?: number | undefined;
  /** Times the pauses between retries. Default: the system clock. */
  readonly clock?: Clock | undefined;
}

const ROUND_PAUSE_MS = 50;
const ROUNDS_MAX = 3;

/**
 * Client for the etcd v3 JSON gateway. It uses one endpoint until that fails, then moves to the next. Any request
 * may be retried, so a transaction must compare something that it changes.
 *
 * Requests reject with EXTERNAL_TIMEOUT if no endpoint responds in time, and with EXTERNAL if etcd returns an
 * error. A transient error that outlasts the retries is also EXTERNAL_TIMEOUT. The message includes etcd's own.
 */
export class EtcdClient {
  readonly #options: EtcdClientOptions;
  readonly #timeoutMs: number;
  readonly #tls: TlsContext;
  readonly #agent: Agent;
  /** Closes each connection after one request. */
  readonly #singleUseAgent: Agent;
  readonly #login: EtcdLogin | null;
  #current = 0;
  #isClosed = false;

  /** Throws if an option is unknown or a TLS file is invalid. Connects on the first request. */
  constructor(options: EtcdClientOptions) {
    checkOptionNames(options, {
      endpoints: 0,
      credentials: 0,
      tls: 0,
      timeoutMs: 0,
      responseBytesMax: 0,
      clock: 0,
    });
    const { endpoints, timeoutMs = 5000, responseBytesMax = 16 * 1024 * 1024, tls } = options;
    if (endpoints.length === 0) throw new BrokerError('INVALID_OPTION', 'endpoints is empty');
    this.#options = options;
    this.#timeoutMs = timeoutMs;
    this.#tls = tls instanceof TlsContext ? tls : new TlsContext(tls);
    const limits = {
      connect: createConnector(this.#tls, timeoutMs),
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      maxResponseSize: responseBytesMax,
    };
    this.#agent = new Agent(limits);
    this.#singleUseAgent = new Agent({ ...limits, pipelining: 0 });
    const { credentials = null } = options;
    this.#login =
      credentials &&
      new EtcdLogin((endpoint) => {
        const text = JSON.stringify({ name: credentials.username, password: credentials.password });
        return this.#send(
          endpoint,
          { path: '/v3/auth/authenticate', text, token: '' },
          tokenSchema,
        );
      });
  }

  /** True if it has credentials, unless etcd has replied that it needs none. */
  get isLoggedIn(): boolean {
    return this.#login?.isDisabled === false;
  }

  /** The current endpoint, which is tried first. */
  get endpoint(): string {
    return this.#options.endpoints[this.#current] ?? '';
  }

  /** Runs a transaction. Its keys and values are in base64. */
  transaction(transaction: EtcdTransaction): Promise<EtcdResponse> {
    return this.#call('/v3/kv/txn', transaction, transactionSchema);
  }

  /** Returns the values under a non-empty ASCII prefix, by their full keys. The read is linearizable. */
  async getPrefix(prefix: string): Promise<Map<string, string>> {
    const range = { key: base64(prefix), range_end: base64(endOfPrefix(prefix)) };
    const success = [{ request_range: range }];
    const { reads } = await this.transaction({ compare: [], success, failure: [] });
    return new Map(reads.flat().map(({ key, value }) => [key, value.toString()]));
  }

  /** Sets a key, without a lease. */
  async put(key: string, value: string): Promise<void> {
    await this.#call('/v3/kv/put', { key: base64(key), value: base64(value) }, z.unknown());
  }

  /** Rejects if etcd would refuse to set a key. It checks its quota for both branches of a transaction, so nothing is written. */
  async checkPut(key: string): Promise<void> {
    const failure = [{ request_put: { key: base64(key), value: '' } }];
    await this.transaction({ compare: [], success: [], failure });
  }

  /** Deletes a key if it exists. */
  async delete(key: string): Promise<void> {
    await this.#call('/v3/kv/deleterange', { key: base64(key) }, z.unknown());
  }

  /**
   * Sets a key with a lease if it is absent or already has `value`, so that a restarted owner gets its lock back.
   * @returns The value that the key has afterwards.
   */
  async claim(key: string, value: string, lease: string): Promise<string> {
    // An absent key has revision 0.
    for (let revision = '0'; ;) {
      const { succeeded, reads } = await this.transaction({
        compare: [{ key: base64(key), result: 'EQUAL', target: 'MOD', mod_revision: revision }],
        success: [{ request_put: { key: base64(key), value: base64(value), lease } }],
        failure: [{ request_range: { key: base64(key) } }],
      });
      const [entry] = reads.flat();
      const current = entry?.value.toString() ?? value;
      if (succeeded || current !== value) return current;
      revision = entry?.modRevision ?? '0';
    }
  }

  /** Lists the members as one endpoint knows them. It needs no quorum, so the list may be stale. */
  listMembers(): Promise<EtcdMember[]> {
    return this.#call('/v3/cluster/member/list', {}, membersSchema);
  }

  /**
   * Adds a non-voting member and returns all members. Like the other membership changes, it may have been applied
   * even if it rejects, so check `listMembers` before trying again.
   */
  addLearner(peerUrl: string): Promise<EtcdMember[]> {
    const member = { peerURLs: [peerUrl], isLearner: true };
    return this.#call('/v3/cluster/member/add', member, membersSchema);
  }

  /** Makes a learner a voting member. Rejects until it has caught up with the leader. */
  async promoteMember(id: string): Promise<void> {
    await this.#call('/v3/cluster/member/promote', { ID: id }, z.unknown());
  }

  /** Changes the URL at which the other members reach one. */
  async updateMember(id: string, peerUrl: string): Promise<void> {
    await this.#call('/v3/cluster/member/update', { ID: id, peerURLs: [peerUrl] }, z.unknown());
  }

  /** Removes a member. Rejects if it is unknown, or if the others would have no quorum. */
  async removeMember(id: string): Promise<void> {
    await this.#call('/v3/cluster/member/remove', { ID: id }, z.unknown());
  }

  /** Returns the status of the first endpoint that responds. It needs no quorum. */
  getStatus(): Promise<EtcdStatus> {
    return this.#call('/v3/maintenance/status', {}, statusSchema);
  }

  /**
   * Reads a key at one URL, which needs a quorum but no administrator rights. It does not retry, and sends no password to `url`.
   * @param reconnects Opens a new connection, which a member without file descriptors cannot accept.
   * @returns The ID of the member that served the read, or `null` if it failed.
   */
  async probe(url: string, key: string, reconnects = false): Promise<string | null> {
    const text = JSON.stringify({ key: base64(key), count_only: true });
    const agent = reconnects ? this.#singleUseAgent : this.#agent;
    const status = await this.#withToken(this.endpoint, (token) =>
      this.#send(url, { path: '/v3/kv/range', text, token }, statusSchema, agent),
    ).catch(() => null);
    return status?.memberId ?? null;
  }

  /** Transfers leadership to a voting member. The current leader must be among the endpoints. */
  async moveLeader(id: string): Promise<void> {
    await this.#call('/v3/maintenance/transfer-leadership', { targetID: id }, z.unknown());
  }

  /** Creates a lease and returns its ID. */
  grantLease(ttlSeconds: number): Promise<string> {
    return this.#call('/v3/lease/grant', { TTL: String(ttlSeconds) }, leaseSchema);
  }

  /** Renews a lease and returns its remaining TTL in seconds, or 0 if it has expired. */
  keepAlive(lease: string): Promise<number> {
    return this.#call('/v3/lease/keepalive', { ID: lease }, keepAliveSchema);
  }

  /** Ends a lease and deletes its keys. */
  async revokeLease(lease: string): Promise<void> {
    await this.#call('/v3/lease/revoke', { ID: lease }, z.unknown());
  }

  /**
   * Calls `onChange` once the watch is established and whenever a key under `prefix` may have changed. Resolves
   * when etcd ends the stream, and rejects if it cancels the watch, the connection breaks or `signal` aborts.
   */
  async watch(prefix: string, onChange: () => void, signal: AbortSignal): Promise<void> {
    const range = { key: base64(prefix), range_end: base64(endOfPrefix(prefix)) };
    // Use a separate dispatcher, because the shared one limits idle time and response size.
    const agent = new Agent({
      connect: createConnector(this.#tls, this.#timeoutMs),
      headersTimeout: this.#timeoutMs,
      bodyTimeout: 0,
    });
    const { endpoint } = this;
    const text = JSON.stringify({ create_request: range });
    try {
      await this.#withToken(endpoint, async (token) => {
        const message = { path: '/v3/watch', text, token };
        const { statusCode, body } = await post(endpoint, message, agent, signal);
        let rest = '';
        for await (const chunk of body) {
          const lines = `${rest}${chunk}`.split('\n');
          rest = lines.pop() ?? '';
          // etcd keeps the stream of a cancelled watch open.
          const failure = lines.find((line) => statusCode !== 200 || isErrorMessage(line));
          if (failure !== undefined) throw toResponseError(endpoint, statusCode, failure);
          if (lines.length > 0) onChange();
        }
        if (statusCode !== 200 || isErrorMessage(rest))
          throw toResponseError(endpoint, statusCode, rest);
      });
    } finally {
      await agent.destroy();
    }
  }

  /** Closes the connections. Watches end only through their signals. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#agent.destroy(), this.#singleUseAgent.destroy()]);
  }

  async #call<T>(path: string, body: unknown, schema: z.ZodType<T>): Promise<T> {
    const { endpoints, clock = systemClock } = this.#options;
    const text = JSON.stringify(body);
    let failure: unknown;
    const withoutGateway = new Set<string>();
    for (let attempt = 0; attempt < ROUNDS_MAX * endpoints.length; attempt++) {
      if (this.#isClosed) break;
      // Every endpoint fails during an etcd leader election, so pause between rounds.
      if (attempt > 0 && attempt % endpoints.length === 0) {
        await sleep(clock, ROUND_PAUSE_MS);
      }
      const endpoint = this.endpoint;
      try {
        return await this.#withToken(endpoint, (token) =>
          this.#send(endpoint, { path, text, token }, schema),
        );
      } catch (error) {
        const mayUseOther =
          error instanceof NoGatewayError && withoutGateway.add(endpoint).size < endpoints.length;
        if (error instanceof BrokerError && error.code === 'EXTERNAL' && !mayUseOther) throw error;
        // etcd's own explanation says more than another endpoint's refused connection.
        if (!(failure instanceof TransientError || failure instanceof NoGatewayError))
          failure = error;
        if (this.endpoint === endpoint) this.#current = (this.#current + 1) % endpoints.length;
      }
    }
    const reason = describeFailure(failure, this.endpoint);
    const message = `no response from any etcd endpoint (${endpoints.join(', ')}): ${reason}`;
    throw new BrokerError('EXTERNAL_TIMEOUT', message, { cause: failure });
  }

  #withToken<T>(endpoint: string, send: (token: string) => Promise<T>): Promise<T> {
    return this.#login === null ? send('') : this.#login.run(endpoint, send);
  }

  async #send<T>(
    endpoint: string,
    message: Message,
    schema: z.ZodType<T>,
    dispatcher = this.#agent,
  ): Promise<T> {
    const signal = AbortSignal.timeout(this.#timeoutMs);
    const { statusCode, body } = await post(endpoint, message, dispatcher, signal);
    const responseText = await body.text();
    if (statusCode !== 200 || isErrorMessage(responseText))
      throw toResponseError(endpoint, statusCode, responseText);
    const parsed = parsePayload(schema, JSON.parse(responseText));
    if (parsed.ok) return parsed.value;
    throw new BrokerError('EXTERNAL', `unexpected response from etcd: ${parsed.message}`);
  }
}

interface Message {
  readonly path: string;
  readonly text: string;
  /** Empty for none. */
  readonly token: string;
}

function post(
  endpoint: string,
  { path, text, token }: Message,
  dispatcher: Agent,
  signal: AbortSignal,
): Promise<Dispatcher.ResponseData> {
  const headers = {
    'content-type': 'application/json',
    ...(token !== '' && { authorization: token }),
  };
  return request(`${endpoint}${path}`, { method: 'POST', dispatcher, signal, headers, body: text });
}

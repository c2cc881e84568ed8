import { randomUUID } from 'node:crypto';
import type { MetaStore } from '@undermoon/broker-api';
import { type Clock, getErrorMessage, type Logger, sleep } from '@undermoon/runtime';
import type { TlsContext } from '@undermoon/runtime/node';
import { BrokerError } from '../../errors.ts';
import {
  BUCKET_PREFIX,
  bucketKey,
  changedBuckets,
  decodeBucket,
  decodeHead,
  encodeBucket,
  encodeHead,
  HEAD_KEY,
  joinState,
  splitState,
  type Bucket,
} from './etcd-buckets.ts';
import { EtcdClient, type EtcdCredentials } from './etcd-client.ts';
import { EtcdFullError } from './etcd-errors.ts';
import { EtcdLeadership } from './etcd-leadership.ts';
import { createMemberStore } from './etcd-members.ts';
import {
  base64,
  endOfPrefix,
  type EtcdResponse,
  type EtcdOperation,
  type EtcdTransaction,
} from './etcd-wire.ts';
import { LeaderProbe } from './leader-probe.ts';
import type { MemberStore, SharedStorage, VersionedState, Writer } from '../meta-storage.ts';
import { SerialQueue } from '../serial-queue.ts';

/** Options for `etcdStorage`. */
export interface EtcdStorageOptions {
  /** `http://host:port` or `https://host:port`, at least one. */
  readonly endpoints: readonly string[];
  readonly credentials: EtcdCredentials | null;
  /** Prefix of all keys. Must end in `/`. */
  readonly prefix: string;
  /** Time after which another broker takes over from an unresponsive leader. */
  readonly failureTimeoutMs: number;
  /** For connections to other brokers. */
  readonly tlsContext: TlsContext;
  /** Timeout for one request to one endpoint. */
  readonly timeoutMs: number;
  readonly tls: TlsContext | undefined;
  /** Maximum size of one change. By default, etcd rejects requests over 1.5 MiB. */
  readonly requestBytesMax: number;
  /** Maximum uncompressed size of the state. */
  readonly stateBytesMax: number;
  readonly startTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

const WRITE_CHECK_INTERVAL_MS = 1000;
const START_RETRY_MS = 500;
const LEADER_KEY = 'leader';

/**
 * Stores the state in etcd, shared by several brokers. The leader holds the leader key through a lease. Every write
 * is one transaction that compares the revisions of that key and of the head, so neither a
 * former leader nor a broker that missed a change can write. Reads are linearizable, so a paused or partitioned
 * broker never serves stale data.
 */
export function etcdStorage(options: EtcdStorageOptions): SharedStorage {
  return new EtcdStorage(options);
}

class EtcdStorage implements SharedStorage {
  readonly ignoresPushes = false;
  readonly members: MemberStore;
  readonly #options: EtcdStorageOptions;
  readonly #client: EtcdClient;
  readonly #leadership: EtcdLeadership;
  readonly #queue = new SerialQueue();
  readonly #buckets = new Map<number, Bucket>();
  readonly #id = randomUUID();
  #writes = 0;
  #state: MetaStore | null = null;
  #headRevision = '0';
  #writeId = '';
  #confirmedAt = Number.NEGATIVE_INFINITY;
  #seen: { readonly clusterId: string; readonly revision: bigint } | null = null;
  #isClosed = false;
  #writeCheck: { readonly at: number; readonly result: Promise<void> } | null = null;
  #listener: (before: MetaStore | null, after: MetaStore) => void = () => undefined;

  constructor(options: EtcdStorageOptions) {
    this.#options = options;
    const { endpoints, credentials, tls, timeoutMs, clock } = options;
    const connection = { endpoints, credentials, tls, timeoutMs, clock };
    this.#client = new EtcdClient({ ...connection, responseBytesMax: options.stateBytesMax });
    this.#leadership = new EtcdLeadership({
      client: this.#client,
      id: this.#id,
      prefix: options.prefix,
      leaderKey: `${options.prefix}${LEADER_KEY}`,
      failureTimeoutMs: options.failureTimeoutMs,
      probe: new LeaderProbe(options.tlsContext, options.failureTimeoutMs),
      clock,
      logger: options.logger,
      refresh: () => this.refresh(0),
    });
    const hasCertificate = tls?.hasCertificate === true;
    this.members = createMemberStore(this.#client, { ...options, hasCertificate }, async () => {
      // This fails if etcd has lost data, in which case nothing may be written to it.
      await this.refresh(0);
      return this.listBrokers();
    });
  }

  get current(): VersionedState {
    return { state: this.#state, version: this.#headRevision };
  }

  get writer(): Writer {
    return this.#leadership.writer;
  }

  get upgradeReason(): string | undefined {
    return this.#leadership.upgradeReason;
  }

  get isLeaseExpired(): boolean {
    return this.#leadership.isLeaseExpired;
  }

  async load(): Promise<MetaStore | null> {
    const { clock, startTimeoutMs, logger } = this.#options;
    const deadline = clock.monotonicMs() + startTimeoutMs;
    for (;;) {
      try {
        await this.#queue.read(() => this.#read());
        return this.#state;
      } catch (cause) {
        const isOver = this.#isClosed || clock.monotonicMs() >= deadline;
        const isPermanent =
          cause instanceof BrokerError && ['STORE_DAMAGED', 'STORE_TOO_NEW'].includes(cause.code);
        if (!(cause instanceof BrokerError) || isPermanent || isOver) {
          await this.close();
          if (isPermanent || !isOver) throw cause;
          const reason = getErrorMessage(cause);
          throw new BrokerError('STORE_UNREADABLE', reason, { cause });
        }
        logger.warn({ reason: cause.message }, 'cannot read from etcd; retrying');
      }
      await sleep(clock, START_RETRY_MS);
    }
  }

  async refresh(ageMsMax: number): Promise<void> {
    if (this.#options.clock.monotonicMs() - this.#confirmedAt < ageMsMax) return;
    try {
      await this.#queue.read(() => this.#read());
    } catch (cause) {
      if (!(cause instanceof BrokerError) || cause.code !== 'STORE_DAMAGED') throw cause;
      throw new BrokerError('EXTERNAL', cause.message, { cause });
    }
  }

  compareAndSwap(base: VersionedState, state: MetaStore): Promise<void> {
    return this.#queue.run(() => this.#write(base, state));
  }

  onChange(listener: (before: MetaStore | null, after: MetaStore) => void): void {
    this.#listener = listener;
  }

  writerChange(known: Writer, signal: AbortSignal): Promise<void> {
    return this.#leadership.change(known, signal);
  }

  announce(url: string): void {
    if (!this.#isClosed) this.#leadership.start(url);
  }

  // The check goes through etcd's log, and anyone can ask whether a broker is ready.
  checkWritable(): Promise<void> {
    const { clock, prefix } = this.#options;
    const at = clock.monotonicMs();
    if (this.#writeCheck === null || at - this.#writeCheck.at >= WRITE_CHECK_INTERVAL_MS)
      this.#writeCheck = { at, result: this.#client.checkPut(`${prefix}${HEAD_KEY}`) };
    return this.#writeCheck.result;
  }

  listBrokers(): Promise<readonly string[]> {
    return this.#leadership.listBrokers();
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#leadership.stop();
    await this.#client.close();
    await this.#leadership.ended();
  }

  // Reads the leader, the head and the buckets changed since the known head in one transaction, so that they are
  // all from the same revision.
  #reads(): readonly EtcdOperation[] {
    const { prefix } = this.#options;
    const buckets = `${prefix}${BUCKET_PREFIX}`;
    return [
      { request_range: { key: base64(`${prefix}${LEADER_KEY}`) } },
      { request_range: { key: base64(`${prefix}${HEAD_KEY}`) } },
      {
        request_range: {
          key: base64(buckets),
          range_end: base64(endOfPrefix(buckets)),
          min_mod_revision: String(BigInt(this.#headRevision) + 1n),
        },
      },
    ];
  }

  async #read(): Promise<void> {
    const before = this.#state;
    await this.#readWithoutNotifying();
    if (this.#state !== null && this.#state !== before) this.#listener(before, this.#state);
  }

  async #readWithoutNotifying(): Promise<void> {
    const requestedAt = this.#options.clock.monotonicMs();
    const reads = { compare: [], success: this.#reads(), failure: [] };
    await this.#accept(await this.#client.transaction(reads), requestedAt);
  }

  async #accept(response: EtcdResponse, requestedAt: number): Promise<void> {
    this.#checkIdentity(response);
    const [leader = [], [head] = [], entries = []] = response.reads;
    if (head === undefined && this.#headRevision !== '0') {
      throw new BrokerError('EXTERNAL', `the metadata is missing from etcd; ${RECOVERY_HINT}`);
    }
    if (head !== undefined && head.modRevision !== this.#headRevision) {
      const decoded = decodeHead(head.value);
      const prefix = `${this.#options.prefix}${BUCKET_PREFIX}`;
      const buckets = await Promise.all(
        entries.map(({ value }) => decodeBucket(value, this.#options.stateBytesMax)),
      );
      for (const [at, bucket] of buckets.entries()) {
        this.#buckets.set(Number(entries[at]?.key.slice(prefix.length)), bucket);
      }
      this.#state = joinState(decoded, this.#buckets.values());
      this.#headRevision = head.modRevision;
      this.#writeId = decoded.writeId;
    }
    this.#confirmedAt = requestedAt;
    this.#leadership.observe(leader[0] ?? null);
  }

  // If etcd has lost data, neither overwrite it with the state in memory nor discard that state.
  #checkIdentity({ clusterId, revision }: EtcdResponse): void {
    const now = { clusterId, revision: BigInt(revision) };
    const seen = this.#seen;
    if (seen !== null && (seen.clusterId !== clusterId || now.revision < seen.revision)) {
      throw new BrokerError(
        'EXTERNAL',
        `etcd was emptied or restored to an earlier state; ${RECOVERY_HINT}`,
      );
    }
    this.#seen = now;
  }

  async #write(base: VersionedState, state: MetaStore): Promise<void> {
    const fence = this.#leadership.fence;
    if (fence === null) throw new BrokerError('RETRY', 'this broker is not the leader; try again');
    const indexes = changedBuckets(base.state, state);
    const split = splitState(state, indexes, this.#buckets);
    const writeId = `${this.#id}:${++this.#writes}`;
    const transaction = await this.#buildTransaction(state, split, writeId, {
      leader: fence,
      head: base.version ?? '0',
    });
    const requestedAt = this.#options.clock.monotonicMs();
    const response = await this.#send(transaction, writeId);
    if (response === null) return;
    if (!response.succeeded) {
      await this.#handleFailedCompare(response, requestedAt, writeId);
      return;
    }
    this.#checkIdentity(response);
    for (const [index, bucket] of split) this.#buckets.set(index, bucket);
    this.#state = state;
    this.#headRevision = response.revision;
    this.#writeId = writeId;
    this.#confirmedAt = requestedAt;
  }

  // Returns `null` if the request failed but the write turns out to have been applied.
  async #send(transaction: EtcdTransaction, writeId: string): Promise<EtcdResponse | null> {
    try {
      return await this.#client.transaction(transaction);
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      if (error.code !== 'EXTERNAL_TIMEOUT' && !(error instanceof EtcdFullError)) throw error;
      this.#confirmedAt = Number.NEGATIVE_INFINITY;
      const before = this.#state;
      await this.#readWithoutNotifying().catch(() => undefined);
      if (this.#writeId === writeId) return null;
      if (this.#state !== null && this.#state !== before) this.#listener(before, this.#state);
      const message = `${error.message}; the change may or may not have been applied`;
      throw new BrokerError(error.code, message, { cause: error });
    }
  }

  // A retried transaction fails if its first attempt succeeded. The write ID tells that case from a real conflict.
  async #handleFailedCompare(
    response: EtcdResponse,
    requestedAt: number,
    writeId: string,
  ): Promise<void> {
    const before = this.#state;
    await this.#accept(response, requestedAt);
    if (this.#writeId === writeId) return;
    if (this.#state !== null && this.#state !== before) this.#listener(before, this.#state);
    throw new BrokerError('RETRY', 'the state or the leader changed concurrently; try again');
  }

  async #buildTransaction(
    state: MetaStore,
    split: ReadonlyMap<number, Bucket>,
    writeId: string,
    revisions: { readonly leader: string; readonly head: string },
  ): Promise<EtcdTransaction> {
    const { prefix, requestBytesMax } = this.#options;
    const head = encodeHead(state, writeId);
    const puts = await Promise.all(
      [...split].map(async ([index, bucket]) => ({
        key: `${prefix}${bucketKey(index)}`,
        value: await encodeBucket(bucket, this.#options.stateBytesMax),
      })),
    );
    puts.push({ key: `${prefix}${HEAD_KEY}`, value: Buffer.from(head) });
    const bytes = puts.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    if (bytes > requestBytesMax) {
      const message = `the change is ${bytes} bytes, which exceeds storage.requestBytesMax (${requestBytesMax})`;
      throw new BrokerError('PERSISTENCE_IO_ERROR', message);
    }
    const headKey = base64(`${prefix}${HEAD_KEY}`);
    const leaderKey = base64(`${prefix}${LEADER_KEY}`);
    return {
      compare: [
        { key: leaderKey, target: 'MOD', result: 'EQUAL', mod_revision: revisions.leader },
        { key: headKey, target: 'MOD', result: 'EQUAL', mod_revision: revisions.head },
      ],
      success: puts.map(({ key, value }) => ({
        request_put: { key: base64(key), value: base64(value) },
      })),
      failure: this.#reads(),
    };
  }
}

const RECOVERY_HINT =
  'if this was intended, restart the brokers; otherwise stop them and restore etcd';

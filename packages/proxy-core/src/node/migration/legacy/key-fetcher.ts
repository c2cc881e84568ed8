import type { MigrationMeta, NodeAddress } from '@undermoon/cluster-meta';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import type { MigrationContext } from '../migration-context.ts';

/** An undermoon 0.6 proxy migrates one key at a time per connection. */
const CONNECTION_COUNT = 16;
const WAITING_MAX = 65_536;
/** Longer than clients wait, because a key must not be requested again while the first request may still migrate it. */
const REPLY_TIMEOUT_MS = 30_000;

interface Job {
  readonly key: Buffer;
  readonly settle: (hasArrived: boolean) => void;
}

/**
 * Fetches individual keys from an `mgr-0.2` source. One fetcher serves all event loops and deduplicates requests,
 * because with two concurrent requests for a key the source may write it after replying to one of them.
 */
export class KeyFetcher {
  /** True once the source proxy no longer migrates keys. They are then pulled directly from its server. */
  isDirect = false;
  /** The number of keys fetched successfully. */
  count = 0;
  /** The error of the last fetch, or `null` if it succeeded. */
  failure: string | null = null;
  readonly #context: MigrationContext;
  readonly #connections: readonly RedisControlClient[];
  readonly #free: RedisControlClient[];
  readonly #source: RedisControlClient;
  readonly #destination: RedisControlClient;
  readonly #destinationAddress: NodeAddress;
  readonly #inFlight = new Map<string, Promise<boolean>>();
  readonly #jobs = new Set<Job>();
  #pullCount = 0;

  constructor(meta: MigrationMeta, context: MigrationContext) {
    this.#context = context;
    const options = { ...context, commandTimeoutMs: REPLY_TIMEOUT_MS };
    const createClient = (address: NodeAddress): RedisControlClient =>
      context.servers.createClient({ ...options, address });
    this.#connections = Array.from({ length: CONNECTION_COUNT }, () =>
      context.peers.createClient({
        ...options,
        address: meta.srcProxyAddress,
        logins: null,
      }),
    );
    this.#free = [...this.#connections];
    this.#source = createClient(meta.srcNodeAddress);
    this.#destination = createClient(meta.dstNodeAddress);
    this.#destinationAddress = meta.dstNodeAddress;
  }

  /** True while a key is being pulled from the source server. The source proxy must not start scanning in that time. */
  get isPulling(): boolean {
    return this.#pullCount > 0;
  }

  /** Makes one attempt. Resolves to true if the source no longer has the key and no write of it is in flight. */
  fetch(key: Buffer): Promise<boolean> {
    const name = key.toString('latin1');
    const existing = this.#inFlight.get(name);
    if (existing !== undefined) return existing;
    if (this.#inFlight.size >= WAITING_MAX) return Promise.resolve(false);
    const fetching = new Promise<boolean>((settle) => {
      this.#jobs.add({ key, settle });
    });
    this.#inFlight.set(name, fetching);
    const connection = this.#free.pop();
    if (connection !== undefined) void this.#work(connection);
    return fetching;
  }

  stop(): void {
    for (const client of [...this.#connections, this.#source, this.#destination]) client.destroy();
  }

  async #work(connection: RedisControlClient): Promise<void> {
    for (const job of this.#jobs) {
      this.#jobs.delete(job);
      const error = await this.#migrateKey(connection, job.key);
      this.failure = error === null ? null : `failed to fetch a key: ${error}`;
      if (error === null) this.count++;
      this.#inFlight.delete(job.key.toString('latin1'));
      job.settle(error === null);
    }
    this.#free.push(connection);
  }

  /** Resolves to an error message, or `null` on success. */
  async #migrateKey(connection: RedisControlClient, key: Buffer): Promise<string | null> {
    const address = this.#destinationAddress;
    if (this.#context.getRunId(address) === null) return `${address} may have lost its data`;
    // MIGRATION_TASK_NOT_FOUND is a failure too: a restarted source replies with it while it still has the key.
    if (!this.isDirect) return describeFailure(connection, await connection.call(['UMSYNC', key]));
    this.#pullCount++;
    const error = await this.#pull(key);
    this.#pullCount--;
    return error;
  }

  async #pull(key: Buffer): Promise<string | null> {
    const source = this.#source;
    const destination = this.#destination;
    const [dump, ttl] = await Promise.all([source.call(['DUMP', key]), source.call(['PTTL', key])]);
    if (!dump.ok || !ttl.ok) return describeFailure(source, dump.ok ? ttl : dump);
    if (dump.value.type === 'null') return null;
    if (dump.value.type !== 'bulk' || ttl.value.type !== 'integer')
      return 'unexpected reply to DUMP or PTTL';
    const ttlMs = Number(ttl.value.value);
    if (ttlMs === -2) return null;
    // RESTORE treats a TTL of 0 as no expiry.
    const leftMs = ttlMs === -1 ? 0 : Math.max(1, ttlMs);
    const restored = await destination.call(['RESTORE', key, `${leftMs}`, dump.value.value]);
    if (!restored.ok && !restored.message.startsWith('BUSYKEY')) {
      return describeFailure(destination, restored);
    }
    return describeFailure(source, await source.call(['UNLINK', key]));
  }
}

function describeFailure(client: RedisControlClient, reply: ControlResult): string | null {
  if (reply.ok) return null;
  return reply.code === 'ERROR_REPLY' ? reply.message : `${client.address}: ${reply.message}`;
}

import type { MigrationMeta, NodeAddress } from '@undermoon/cluster-meta';
import { CheckedClient, type CheckedReply } from '../checked-client.ts';
import type { MigrationContext } from '../migration-context.ts';

/** A proxy of 0.6 moves one key at a time for each connection. */
const LANES = 16;
const WAITING_MAX = 65_536;
/** Clients do not wait so long. But a key must not be asked for again while the first question may still move it. */
const ANSWER_MS_MAX = 30_000;

interface Job {
  readonly key: Buffer;
  readonly settle: (hasArrived: boolean) => void;
}

/**
 * Gets single keys from the source of a move by `mgr-0.2`. It asks for all event loops, because two questions for one
 * key at the same time can make that source write the key after it has answered one of them.
 */
export class KeyFetcher {
  /** Whether the source's proxy moves no keys any more. Then they are taken from its server. */
  isAlone = false;
  /** How many keys were asked for with success. */
  count = 0;
  /** Why the last key did not come; null: it came. */
  failure: string | null = null;
  readonly #context: MigrationContext;
  readonly #lanes: readonly CheckedClient[];
  readonly #free: CheckedClient[];
  readonly #source: CheckedClient;
  readonly #destination: CheckedClient;
  readonly #asked = new Map<string, Promise<boolean>>();
  readonly #jobs = new Set<Job>();
  #pullCount = 0;

  constructor(meta: MigrationMeta, context: MigrationContext) {
    this.#context = context;
    const clientOf = (address: NodeAddress, credentials = context.credentials): CheckedClient =>
      new CheckedClient({ ...context, address, credentials, commandTimeoutMs: ANSWER_MS_MAX });
    this.#lanes = Array.from({ length: LANES }, () => clientOf(meta.srcProxyAddress, null));
    this.#free = [...this.#lanes];
    this.#source = clientOf(meta.srcNodeAddress);
    this.#destination = clientOf(meta.dstNodeAddress);
  }

  /** Whether a key is being taken from the source's server, so that its proxy must not begin to scan. */
  get isPulling(): boolean {
    return this.#pullCount > 0;
  }

  /** One try. True: the source does not have the key any more, and no copy of it is on the way. */
  fetch(key: Buffer): Promise<boolean> {
    const name = key.toString('latin1');
    const known = this.#asked.get(name);
    if (known !== undefined) return known;
    if (this.#asked.size >= WAITING_MAX) return Promise.resolve(false);
    const asked = new Promise<boolean>((settle) => {
      this.#jobs.add({ key, settle });
    });
    this.#asked.set(name, asked);
    const lane = this.#free.pop();
    if (lane !== undefined) void this.#work(lane);
    return asked;
  }

  stop(): void {
    for (const client of [...this.#lanes, this.#source, this.#destination]) client.destroy();
  }

  async #work(lane: CheckedClient): Promise<void> {
    for (const job of this.#jobs) {
      this.#jobs.delete(job);
      const fault = await this.#move(lane, job.key);
      this.failure = fault === null ? null : `a key does not come: ${fault}`;
      if (fault === null) this.count++;
      this.#asked.delete(job.key.toString('latin1'));
      job.settle(fault === null);
    }
    this.#free.push(lane);
  }

  /** Resolves with what went wrong; null: nothing. */
  async #move(lane: CheckedClient, key: Buffer): Promise<string | null> {
    const { address } = this.#destination;
    if (this.#context.runOf(address) === null) return `${address} may have lost its data`;
    // MIGRATION_TASK_NOT_FOUND is a failure like any other: a source that was started again says so, and has the key.
    if (!this.isAlone) return describeFailure(lane, await lane.call(['UMSYNC', key]));
    this.#pullCount++;
    const fault = await this.#pull(key);
    this.#pullCount--;
    return fault;
  }

  async #pull(key: Buffer): Promise<string | null> {
    const source = this.#source;
    const destination = this.#destination;
    const [dump, ttl] = await Promise.all([source.call(['DUMP', key]), source.call(['PTTL', key])]);
    if (!dump.ok || !ttl.ok) return describeFailure(source, dump.ok ? ttl : dump);
    if (dump.value.type === 'null') return null;
    if (dump.value.type !== 'bulk' || ttl.value.type !== 'integer') return 'no value';
    const ttlMs = Number(ttl.value.value);
    if (ttlMs === -2) return null;
    // To RESTORE, 0 means for ever.
    const leftMs = ttlMs === -1 ? 0 : Math.max(1, ttlMs);
    const restored = await destination.call(['RESTORE', key, `${leftMs}`, dump.value.value]);
    if (!restored.ok && !restored.message.startsWith('BUSYKEY')) {
      return describeFailure(destination, restored);
    }
    return describeFailure(source, await source.call(['UNLINK', key]));
  }
}

function describeFailure(client: CheckedClient, reply: CheckedReply): string | null {
  if (reply.ok) return null;
  return reply.code === 'REFUSED' ? reply.message : `${client.address}: ${reply.message}`;
}

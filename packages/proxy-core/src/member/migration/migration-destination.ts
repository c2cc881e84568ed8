import { randomBytes } from 'node:crypto';
import { type NodeAddress, WITNESS_PREFIX } from '@undermoon/cluster-meta';
import { type MigrationRecord } from '@undermoon/migration/internal';
import { type CancelTimer, type Logger, sleep } from '@undermoon/runtime';
import type { SlotRanges } from '@undermoon/slots';
import { findSlotTag } from '../../commands/cross-shard/key-in-slot.ts';
import type { MovedSlots } from '../../routing/moved-slots.ts';
import type { TaskEnd } from './task-end.ts';
import { findReplicasBehind } from './replicas-behind.ts';
import {
  findEntry,
  isTaken,
  withHandover,
  withoutAttempt,
  withRecordEntry,
} from './task-record.ts';
import type { MigrationContext } from './migration-context.ts';
import type { RecordStore } from './record-store.ts';
import { fetchRelease } from './server-release.ts';
import { findSweepBlocker } from './sweep-blocker.ts';

/** The requests that a source sends to the destination. */
export type MigrationVerb = 'claim' | 'prepare' | 'take';

/**
 * A reply to the source: this server does not own the slots (`FREE`), owns them (`TAKEN`), awaits the transfer with the
 * given ticket (`READY`), or cannot tell yet (`PENDING`, optionally with the reason).
 */
export type MigrationReply = 'FREE' | 'TAKEN' | `READY ${string}` | `PENDING${string}`;

interface Prepared {
  /** The source's name for this attempt. */
  readonly attempt: string;
  /**
   * The source must present this ticket at the handover. Each ticket is issued once, so a delayed request cannot
   * validate a different transfer.
   */
  readonly ticket: string;
  /** True once old keys are deleted and the witness key is written, so that the transfer may begin. */
  readonly isClean: boolean;
}

/** The suffix of an error that a command has caused inside a script. */
const SCRIPT_LOCATION = / script: .*/;
const RETRY_MS = 100;
/** The poll interval while a replica runs another Redis release than the server. */
const RELEASE_RETRY_MS = 1000;
const POLL_MS_MIN = 2;
/** Time by which a transfer is delayed while a replica of the destination is missing. */
const REPLICA_WAIT_MS = 10_000;
/** A server that uses this share of its `maxmemory` counts as full. */
const FULL_SHARE = 0.95;
/** Delay before retrying a transfer that ran out of memory. The source may have less data by then. */
const FULL_WAIT_MS = 60_000;

/**
 * The destination side of a slot migration. It answers three requests from the source (see task-source.ts):
 *
 * - `claim` asks who owns the slots. The reply `FREE` also invalidates the ticket of any earlier transfer.
 * - `prepare` deletes old keys of the slots, and issues a ticket for a new transfer.
 * - `take` is the handover. It succeeds only with that ticket, and if the server was neither restarted nor flushed.
 *
 * Ownership is persisted on the destination server (see `MigrationRecord`); this object caches it.
 */
export class MigrationDestination {
  /** This end (side) of the migration: its ID, its slots, and the addresses of both servers and their proxies. */
  readonly end: TaskEnd;
  /** Whether the server has taken the slots. `unknown` until its record has been read, and again after it restarts. */
  #ownership: 'unknown' | 'non-owner' | 'owner' = 'unknown';
  /**
   * The run ID of the server process that is known to own the slots. `null` if no process was trusted at that time, and
   * `undefined` if any was.
   */
  #run: string | null | undefined = undefined;
  /** A message that names the replicas still behind `REPLICA_WAIT_MS` after the handover. `null` before then. */
  #replicaWait: string | null = null;
  /** True once the replicas and the disk have caught up. The source may then delete its keys. */
  #isSafe = false;
  readonly #context: MigrationContext;
  readonly #store: RecordStore;
  readonly #logger: Logger;
  /** The monotonic time from which the wait for missing replicas counts. */
  readonly #createdAt: number;
  /**
   * The name of a canary key whose absence at the handover reveals a flush. Precomputed, because finding it takes
   * milliseconds and clients are blocked during the handover.
   */
  readonly #witness: string;
  /** The latest attempt for which the server is prepared or being prepared. */
  #prepared: Prepared | null = null;
  /** Why the server cannot be prepared. The source reports it, because it lists the migration. */
  #blocker: string | null = null;
  /** The running or successful `#findClaimBlocker`, whose scan can outlast the source's request. */
  #claimCheck: Promise<string | null> | null = null;
  /** True if a transfer may have written to the server. */
  #hasWrittenWitness = false;
  /** Cancels the next poll of `#loadOwnership` or `#watchReplicas`. */
  #cancelTimer: CancelTimer = () => undefined;
  #isStopped = false;
  /** True once clients have been blocked for the maximum time without a reply from the server. */
  #isWaitOver = false;

  /** `isOwner` is true if the server is already known to own the slots. */
  constructor(end: TaskEnd, context: MigrationContext, isOwner: boolean) {
    this.end = end;
    this.#context = context;
    this.#logger = context.logger;
    this.#createdAt = context.clock.monotonicMs();
    this.#witness = findWitnessKey(end.ranges);
    this.#store = context.getStore(end.meta.dstNodeAddress);
    if (isOwner) this.#becomeOwner();
    // Never rejects: server failures are returned as results.
    else void this.#loadOwnership(context.clock.monotonicMs());
  }

  /**
   * Overrides the owner of the slots, or `null` to follow the metadata. `open` blocks commands; `unknown` fails them.
   */
  get owner(): MovedSlots['owner'] | null {
    if (this.#ownership === 'unknown') return { kind: this.#isWaitOver ? 'unknown' : 'open' };
    const { dstNodeAddress: address } = this.end.meta;
    return this.#ownership === 'owner' ? { kind: 'server', address } : null;
  }

  /** True if the server has keys that clients must not see yet. */
  get hasStrayKeys(): boolean {
    return this.#ownership !== 'owner' && this.#prepared !== null;
  }

  get isOwner(): boolean {
    return this.#ownership === 'owner';
  }

  /** True if the broker can commit the migration. */
  get isFinished(): boolean {
    return this.#ownership === 'owner' && this.#isSafe;
  }

  /** The ticket of the transfer that may be running. */
  get ticket(): string | null {
    return this.#prepared?.ticket ?? null;
  }

  /** Handles a request from the source. `arg` is the attempt name for `prepare`, and the ticket for `take`. */
  async handle(verb: MigrationVerb, arg: string): Promise<MigrationReply> {
    const { ranges, meta } = this.end;
    if (verb === 'claim' && !this.isOwner) {
      this.#claimCheck ??= this.#findClaimBlocker();
      const blocker = await this.#claimCheck;
      if (blocker !== null) return `PENDING ${blocker}`;
    }
    if (this.#ownership === 'owner') return 'TAKEN';
    // The server may have lost its data, in which case only its replica knows who owns the slots.
    if (this.#context.getRunId(meta.dstNodeAddress) === null) return 'PENDING';
    // A master that may not serve may have been replaced by a failover.
    if (!this.#context.isServing(meta.dstNodeAddress)) return 'PENDING';
    if (verb === 'prepare') {
      const reply = await this.#prepare(arg);
      return reply === 'PENDING' && this.#blocker !== null ? `PENDING ${this.#blocker}` : reply;
    }
    if (verb === 'claim') this.#prepared = null;
    const edit =
      verb === 'claim'
        ? (record: MigrationRecord) => withoutAttempt(record, ranges)
        : (record: MigrationRecord, run: string) =>
            withHandover(record, ranges, { attempt: arg, run });
    // The handover is recorded only if the witness key shows that the server was not flushed.
    const witness = verb === 'take' ? this.#witness : null;
    const changed = await this.#store.change(edit, witness);
    if (!changed.ok || this.#isStopped) return 'PENDING';
    if (!isTaken(changed.value, ranges)) {
      this.#setOwnership('non-owner');
      // If the permit has expired in the meantime, a successor may have taken the slots.
      return this.#context.isServing(meta.dstNodeAddress) ? 'FREE' : 'PENDING';
    }
    this.#becomeOwner();
    // After this, no event loop redirects clients back to the source.
    await this.#context.settle(null);
    return 'TAKEN';
  }

  /** Rereads ownership if the server's run ID has changed, because a server that restarted empty owns nothing. */
  checkRunId(): void {
    const run = this.#context.getRunId(this.end.meta.dstNodeAddress);
    // While no process is trusted (`null`), the record cannot be read.
    if (this.#ownership !== 'owner' || run === null || run === this.#run) return;
    this.#cancelTimer();
    this.#isSafe = false;
    this.#isWaitOver = false;
    this.#ownership = 'unknown';
    void this.#loadOwnership(this.#context.clock.monotonicMs());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  /**
   * Reads from the record who owns the slots, and retries until that works. Clients have been blocked from `since`
   * (monotonic), and get errors instead once `commandWaitMs` has passed.
   */
  async #loadOwnership(since: number): Promise<void> {
    const record = await this.#store.read();
    if (this.#isStopped || this.#ownership !== 'unknown') return;
    if (!record.ok) {
      this.#context.reportStall(this.end, record.message);
      if (
        !this.#isWaitOver &&
        this.#context.clock.monotonicMs() - since >= this.#context.deadlines.current.commandWaitMs
      ) {
        this.#isWaitOver = true;
        this.#context.onRoutes();
      }
      this.#cancelTimer = this.#context.clock.after(
        RETRY_MS,
        () => void this.#loadOwnership(since),
      );
    } else if (isTaken(record.value, this.end.ranges)) this.#becomeOwner();
    else this.#setOwnership('non-owner');
  }

  /**
   * A source that asks who owns the slots does not know the migration's history, so it may lack keys that are here.
   * `FREE` would let it serve without them, and then have them deleted. Resolves to `null` if there are no such keys.
   */
  async #findClaimBlocker(): Promise<string | null> {
    const record = await this.#store.read();
    if (record.ok && isTaken(record.value, this.end.ranges)) return null;
    const blocker = record.ok
      ? await findSweepBlocker(this.#context, this.end, record.value)
      : record.message;
    if (blocker === null) return null;
    this.#claimCheck = null;
    this.#context.reportStall(this.end, blocker);
    return blocker;
  }

  /** Prepares the server for a transfer. The source polls until that is done, and checks again before the handover. */
  async #prepare(attempt: string): Promise<MigrationReply> {
    if (this.#ownership !== 'non-owner' || attempt === '') return 'PENDING';
    const existing = this.#prepared;
    if (existing?.attempt === attempt) {
      if (!existing.isClean) return 'PENDING';
      await this.#warmUp(existing.ticket);
      return this.#prepared === existing ? `READY ${existing.ticket}` : 'PENDING';
    }
    const next = { attempt, ticket: randomBytes(8).toString('hex'), isClean: false };
    // This sets `hasStrayKeys`, which the event loops learn from the routing table.
    this.#prepared = next;
    this.#context.onRoutes();
    void this.#makeReady(next);
    return 'PENDING';
  }

  /** Dry-runs the handover without writing, to warm up the JIT. See `MigrationSource`. */
  async #warmUp(ticket: string): Promise<void> {
    await this.#store.change((record, run) => {
      withHandover(record, this.end.ranges, { attempt: ticket, run });
      return null;
    });
    this.#context.onRoutes();
    await this.#context.settle(null);
  }

  /** Prepares the server in the background. After a failure, the source's next `prepare` starts over. */
  async #makeReady(prepared: Prepared): Promise<void> {
    await this.#waitForReplicas(prepared);
    if (this.#isStopped || this.#prepared !== prepared) return;
    const isClean = await this.#clearSlots(prepared);
    // The record may have been written after the migration ended, so the cleanup must read it again.
    if (this.#isStopped) this.#context.onAborted(this.end.meta.dstNodeAddress);
    if (this.#prepared === prepared) this.#prepared = isClean ? { ...prepared, isClean } : null;
  }

  /**
   * Waits for the server's replicas to connect. After the handover only this server has new writes, and if it joined
   * recently, they would be lost with it until a replica is in sync. The wait has a time limit, unless a replica runs
   * another release.
   */
  async #waitForReplicas(prepared: Prepared): Promise<void> {
    const { clock } = this.#context;
    const until = this.#createdAt + REPLICA_WAIT_MS;
    while (this.#replicas.length > 0) {
      const [role, releases] = await Promise.all([this.#store.role(), this.#compareReleases()]);
      if (this.#isStopped || this.#prepared !== prepared) return;
      const isConnected = role.kind === 'master' && role.replicas.length >= this.#replicas.length;
      if (releases === 'same' && isConnected) return;
      if (releases !== 'different' && clock.monotonicMs() >= until) return;
      const delayMs = computePollDelayMs(clock.monotonicMs() - this.#createdAt);
      await sleep(this.#context.clock, releases === 'different' ? RELEASE_RETRY_MS : delayMs);
    }
  }

  get #replicas(): readonly NodeAddress[] {
    return this.#context.listReplicas(this.end.meta.dstNodeAddress);
  }

  /**
   * Reports a replica that runs another release than the server. The server would pass each RESTORE on unchanged, and
   * a replica acknowledges one that it cannot read, so the next failover would lose those keys.
   */
  async #compareReleases(): Promise<'same' | 'different' | 'unknown'> {
    const master = this.end.meta.dstNodeAddress;
    const replicas = this.#replicas;
    const [own = null, ...others] = await Promise.all(
      [master, ...replicas].map((server) => fetchRelease(this.#context, server)),
    );
    if (own === null) return 'unknown';
    const index = others.findIndex((other) => other !== null && other !== own);
    if (index < 0) return others.includes(null) ? 'unknown' : 'same';
    const message = `${master} runs ${own}, but its replica ${replicas[index]} runs ${others[index]} and could lose the migrated keys. Install the same version on both`;
    this.#reportBlocker({ code: 'ERROR_REPLY', message });
    return 'different';
  }

  /**
   * Ends earlier transfers, records the new ticket, deletes the keys that they left, and writes the witness key.
   * Resolves to false if a step fails or the attempt has been superseded.
   */
  async #clearSlots(prepared: Prepared): Promise<boolean> {
    const { ranges, meta } = this.end;
    const server = meta.dstNodeAddress;
    const areTransfersEnded = await this.#context.endTransfers(server);
    if (!areTransfersEnded || this.#isStopped) return false;
    const memory = await this.#store.memory();
    if (!memory.ok) {
      this.#reportBlocker(memory);
      return false;
    }
    const { used, max } = memory.value;
    // Measured before the sweep, which frees the memory that a failed transfer has filled.
    const isFilled = this.#hasWrittenWitness && used >= FULL_SHARE * max;
    if (this.#isStopped) return false;
    const staged = await this.#store.change((record, run) =>
      isTaken(record, ranges)
        ? null
        : withRecordEntry(record, { ranges, state: 'staged', attempt: prepared.ticket, run }),
    );
    if (staged.ok) this.#blocker = null;
    else this.#reportBlocker(staged);
    const isStaged = staged.ok && findEntry(staged.value, ranges)?.state === 'staged';
    if (!isStaged || this.#isStopped) return false;
    const isNeeded = (): boolean => !this.#isStopped && this.#prepared === prepared;
    const { ticket } = prepared;
    const swept = await this.#context.sweep(server, { ranges, isNeeded, ticket }).done;
    const isSwept = swept.ok && isNeeded();
    if (isSwept && isFilled) await this.#waitForFreeMemory(max, isNeeded);
    return isSwept && this.#writeWitness(isNeeded);
  }

  /**
   * Waits for more free memory. The last transfer filled the server and caused errors for its own clients, and a
   * retry with the same headroom would do so again.
   */
  async #waitForFreeMemory(max: number, isNeeded: () => boolean): Promise<void> {
    const { clock } = this.#context;
    const until = clock.monotonicMs() + FULL_WAIT_MS;
    let initialFree: number | null = null;
    while (isNeeded() && clock.monotonicMs() < until) {
      const now = await this.#store.memory();
      // Stop once the free memory has grown by the share of `maxmemory` that lies above `FULL_SHARE`.
      if (now.ok) {
        initialFree ??= max - now.value.used;
        if (now.value.max - now.value.used > initialFree + (1 - FULL_SHARE) * max) return;
      }
      await sleep(this.#context.clock, RETRY_MS);
    }
  }

  /** Writes the witness key, retrying for as long as the server rejects writes. */
  async #writeWitness(isNeeded: () => boolean): Promise<boolean> {
    while (isNeeded()) {
      const written = await this.#store.writeWitness(this.#witness);
      this.#hasWrittenWitness ||= written.ok;
      if (written.ok) this.#blocker = null;
      if (written.ok || written.code !== 'ERROR_REPLY') return written.ok;
      this.#reportBlocker(written);
      await sleep(this.#context.clock, RETRY_MS);
    }
    return false;
  }

  #reportBlocker({ code, message }: { readonly code: string; readonly message: string }): void {
    const reason = message.replace(SCRIPT_LOCATION, '');
    // A server that does not reply is reported as a problem of its own.
    this.#blocker = code === 'ERROR_REPLY' ? reason : null;
    this.#context.reportStall(this.end, reason);
  }

  /** Names the replica that keeps the migration from finishing long after the handover, or is `null`. */
  get stallReason(): string | null {
    return this.#ownership === 'owner' && !this.#isSafe ? this.#replicaWait : null;
  }

  /** Starts to serve the slots, and to wait for the replicas, after which the broker may commit the migration. */
  #becomeOwner(): void {
    if (this.#ownership === 'owner' || this.#isStopped) return;
    this.#run = this.#context.getRunId(this.end.meta.dstNodeAddress);
    this.#setOwnership('owner');
    // Deferred so that the reply goes out first: the source's clients are blocked until it arrives.
    setImmediate(() => {
      this.#logger.info({ task: this.end.id }, 'took ownership of migrated slots');
      void this.#watchReplicas(null, this.#context.clock.monotonicMs());
    });
  }

  #setOwnership(ownership: 'non-owner' | 'owner'): void {
    if (this.#ownership === ownership || this.#isStopped) return;
    this.#ownership = ownership;
    this.#context.onRoutes();
  }

  /**
   * Polls until every replica that can be promoted has reached `offset`. If `offset` is `null`, the
   * master's current offset is used. `since` is the monotonic time at which the wait began.
   */
  async #watchReplicas(offset: number | null, since: number): Promise<void> {
    const run = this.#run;
    const role = await this.#store.role();
    if (this.#isStopped || this.#ownership !== 'owner' || run !== this.#run) return;
    const { clock } = this.#context;
    const target = offset ?? (role.kind === 'master' ? role.offset : null);
    if (role.kind === 'master' && target !== null) {
      const needed = this.#context.listNeededReplicas(this.end.meta.dstNodeAddress);
      const behind = findReplicasBehind(this.#replicas, role.replicas, target, needed);
      if (behind.length === 0) return this.#watchDisk(run);
      const count = role.replicas.length;
      // Replicas report their offsets only once per second, so the first poll asks them to do it now.
      if (offset === null && count > 0) void this.#store.requestReplicaAcks(count);
      if (clock.monotonicMs() - since >= REPLICA_WAIT_MS) {
        this.#replicaWait = `waiting for the replica ${behind.join(' or ')}; the source keeps its keys until then`;
        this.#context.reportStall(this.end, this.#replicaWait);
      }
    }
    const delayMs = computePollDelayMs(clock.monotonicMs() - since);
    this.#cancelTimer = clock.after(delayMs, () => void this.#watchReplicas(target, since));
  }

  /** A power loss would otherwise take the end of the copy, after the source has deleted its keys. */
  async #watchDisk(run: string | null | undefined): Promise<void> {
    const isSynced = await this.#context.syncDisk(this.end.meta.dstNodeAddress);
    if (this.#isStopped || this.#ownership !== 'owner' || run !== this.#run) return;
    this.#isSafe = isSynced;
    if (isSynced) this.#context.onFinished();
    else this.#cancelTimer = this.#context.clock.after(RETRY_MS, () => void this.#watchDisk(run));
  }
}

/** Returns the delay before the next poll. It grows with the wait, so that it adds at most a quarter to it. */
function computePollDelayMs(waitedMs: number): number {
  return Math.min(Math.max(POLL_MS_MIN, waitedMs / 4), RETRY_MS);
}

/**
 * Returns the name of a canary key in one of the slots, which is stored with the transferred keys until the
 * handover. If the server is flushed, the key disappears too, which reveals that the transfer is incomplete.
 */
function findWitnessKey(ranges: SlotRanges): string {
  return `${WITNESS_PREFIX}{${findSlotTag(ranges[0]?.[0] ?? 0)}}`;
}

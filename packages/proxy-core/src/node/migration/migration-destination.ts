import { randomBytes } from 'node:crypto';
import type { CancelTimer, Logger } from '@undermoon/runtime';
import { keySlotOf, type SlotRanges } from '@undermoon/slots';
import type { MovedSlots } from './task-routes.ts';
import type { TaskEnd } from './task-end.ts';
import {
  entryOf,
  isPromised,
  isTaken,
  type MoveRecord,
  takenOver,
  withoutAttempt,
  withRecordEntry,
  WITNESS_PREFIX,
} from './task-record.ts';
import { DOUBT_MS_MAX, type MigrationContext, pause } from './migration-context.ts';
import type { RecordStore } from './record-store.ts';

/** The questions of the source. */
export type MoveVerb = 'claim' | 'prepare' | 'take';

/** An answer for the source: see `PeerAnswer`. */
export type MoveAnswer = 'FREE' | 'TAKEN' | `READY ${string}` | 'LATER';

interface Prepared {
  /** The name that the source has given to it. */
  readonly attempt: string;
  /**
   * The source has to show it at the hand-over. Each ticket is given out only once, so an old question that is read
   * late cannot prepare for any copy.
   */
  readonly ticket: string;
  readonly isClean: boolean;
}

const RETRY_MS = 100;
/**
 * If a server has no replica, so much time is allowed to get one, before the copy begins and again after the hand-over.
 * After that the copy begins anyway, and the source may delete its keys.
 */
const REPLICA_WAIT_MS = 10_000;
/** A server that uses this share of its `maxmemory` counts as full. */
const FULL_SHARE = 0.95;
/** After so long a copy that had no room is tried again, because the source may have less by then. */
const FULL_WAIT_MS = 60_000;

/**
 * The destination of a migration. Whether it owns the slots is written in its server, see `MoveRecord`. This object
 * is what the proxy knows about that.
 */
export class MigrationDestination {
  readonly end: TaskEnd;
  #ownership: 'unknown' | 'guest' | 'owner' = 'unknown';
  /** The process of the server that is known to own the slots. */
  #run: string | null | undefined = undefined;
  /** Whether a replica has everything, or there is none. Then the source may delete its keys. */
  #isSafe = false;
  readonly #context: MigrationContext;
  readonly #store: RecordStore;
  readonly #logger: Logger;
  readonly #createdAt: number;
  /** See `witnessOf`. It takes milliseconds to find, and at the hand-over clients wait. */
  readonly #witness: string;
  /** The last attempt for which the server was prepared, or is being prepared. */
  #prepared: Prepared | null = null;
  /** Whether a copy may have written to the server. */
  #hasPlanted = false;
  #cancelTimer: CancelTimer = () => undefined;
  #isStopped = false;
  /** Whether clients have waited long enough for an answer of the server. */
  #isWaitOver = false;

  /** `isOwner`: whether the server is already known to own the slots. */
  constructor(end: TaskEnd, context: MigrationContext, isOwner: boolean) {
    this.end = end;
    this.#context = context;
    this.#logger = context.logger;
    this.#createdAt = context.clock.monotonicMs();
    this.#witness = witnessOf(end.ranges);
    this.#store = context.storeOf(end.meta.dstNodeAddress);
    if (isOwner) this.#own();
    // The promise never rejects, because failures of the server are values.
    else void this.#remember(context.clock.monotonicMs());
  }

  /** Who serves the slots; null: whoever the metadata says. */
  get owner(): MovedSlots['owner'] | null {
    if (this.#ownership === 'unknown') return { kind: this.#isWaitOver ? 'unknown' : 'open' };
    const { dstNodeAddress: address } = this.end.meta;
    return this.#ownership === 'owner' ? { kind: 'server', address } : null;
  }

  /** Whether its server has keys that clients must not see yet. */
  get hasStrayKeys(): boolean {
    return this.#ownership !== 'owner' && this.#prepared !== null;
  }

  get isOwner(): boolean {
    return this.#ownership === 'owner';
  }

  /** Whether the broker can complete the migration. */
  get isFinished(): boolean {
    return this.#ownership === 'owner' && this.#isSafe;
  }

  /** The ticket of the copy that may be running. */
  get ticket(): string | null {
    return this.#prepared?.ticket ?? null;
  }

  /** `word`: for `prepare` it names the source's attempt, for `take` it is the ticket. */
  async answer(verb: MoveVerb, word: string): Promise<MoveAnswer> {
    const { ranges, meta } = this.end;
    if (this.#ownership === 'owner') return 'TAKEN';
    // The server may have lost its data. Then only its replica knows who owns the slots.
    if (this.#context.runOf(meta.dstNodeAddress) === null) return 'LATER';
    if (verb === 'prepare') return this.#prepare(word);
    if (verb === 'claim') this.#prepared = null;
    const edit =
      verb === 'claim'
        ? (record: MoveRecord) => withoutAttempt(record, ranges)
        : (record: MoveRecord, run: string) => takenOver(record, ranges, { attempt: word, run });
    const witness = verb === 'take' ? this.#witness : null;
    const changed = await this.#store.change(edit, witness);
    if (!changed.ok || this.#isStopped) return 'LATER';
    if (!isTaken(changed.value, ranges)) {
      this.#setOwnership('guest');
      return 'FREE';
    }
    this.#own();
    // After this no event loop sends clients back to the source.
    await this.#context.settle(null);
    return 'TAKEN';
  }

  /** Another process of the server may count than before: one that came back without its memory owns nothing. */
  lookAtRun(): void {
    const run = this.#context.runOf(this.end.meta.dstNodeAddress);
    if (this.#ownership !== 'owner' || run === null || run === this.#run) return;
    this.#cancelTimer();
    this.#isSafe = false;
    this.#isWaitOver = false;
    this.#ownership = 'unknown';
    void this.#remember(this.#context.clock.monotonicMs());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  async #remember(since: number): Promise<void> {
    const record = await this.#store.read();
    if (this.#isStopped || this.#ownership !== 'unknown') return;
    if (!record.ok) {
      this.#context.complain(this.end, record.message);
      if (!this.#isWaitOver && this.#context.clock.monotonicMs() - since >= DOUBT_MS_MAX) {
        this.#isWaitOver = true;
        this.#context.onRoutes();
      }
      this.#cancelTimer = this.#context.clock.after(RETRY_MS, () => void this.#remember(since));
    } else if (isTaken(record.value, this.end.ranges)) this.#own();
    else this.#setOwnership('guest');
  }

  /** Prepares the server for a copy. The source asks again until that is done, and once more before the hand-over. */
  async #prepare(attempt: string): Promise<MoveAnswer> {
    if (this.#ownership !== 'guest' || attempt === '') return 'LATER';
    const known = this.#prepared;
    if (known?.attempt === attempt) {
      if (!known.isClean) return 'LATER';
      await this.#rehearse(known.ticket);
      return this.#prepared === known ? `READY ${known.ticket}` : 'LATER';
    }
    const next = { attempt, ticket: randomBytes(8).toString('hex'), isClean: false };
    this.#prepared = next;
    this.#context.onRoutes();
    void this.#makeReady(next);
    return 'LATER';
  }

  /** Does what the hand-over does, except that nothing is written: see `MigrationSource`. */
  async #rehearse(ticket: string): Promise<void> {
    await this.#store.change((record, run) => {
      takenOver(record, this.end.ranges, { attempt: ticket, run });
      return null;
    });
    this.#context.onRoutes();
    await this.#context.settle(null);
  }

  async #makeReady(prepared: Prepared): Promise<void> {
    await this.#untilReplicated(prepared);
    const isClean = await this.#empty(prepared);
    if (this.#isStopped) this.#context.onGivenUp(this.end.meta.dstNodeAddress);
    if (this.#prepared === prepared) this.#prepared = isClean ? { ...prepared, isClean } : null;
  }

  /**
   * After the hand-over, only this server has what clients write. If it joined a moment ago, its replica is not in step yet,
   * and all of that would be lost with this server.
   */
  async #untilReplicated(prepared: Prepared): Promise<void> {
    const { clock } = this.#context;
    const until = this.#createdAt + REPLICA_WAIT_MS;
    while (this.#context.hasReplica(this.end.meta.dstNodeAddress) && clock.monotonicMs() < until) {
      const role = await this.#store.role();
      if (role.kind === 'master' && role.replicas.length > 0) return;
      if (this.#isStopped || this.#prepared !== prepared) return;
      await pause(this.#context, RETRY_MS);
    }
  }

  /** Ends earlier copies, and deletes the keys that they have left. */
  async #empty(prepared: Prepared): Promise<boolean> {
    const { ranges, meta } = this.end;
    const server = meta.dstNodeAddress;
    const isAlone = await this.#context.endCopies(server);
    if (!isAlone || this.#isStopped) return false;
    const memory = await this.#store.memory();
    if (!memory.ok) {
      this.#context.complain(this.end, memory.message);
      return false;
    }
    const { used, max } = memory.value;
    const isFilled = this.#hasPlanted && used >= FULL_SHARE * max;
    if (this.#isStopped) return false;
    const staged = await this.#store.change((record, run) =>
      isTaken(record, ranges) || isPromised(record, ranges)
        ? null
        : withRecordEntry(record, { ranges, state: 'staged', attempt: prepared.ticket, run }),
    );
    if (!staged.ok) this.#context.complain(this.end, staged.message);
    const isStaged = staged.ok && entryOf(staged.value, ranges)?.state === 'staged';
    if (!isStaged || this.#isStopped) return false;
    const isWanted = (): boolean => !this.#isStopped && this.#prepared === prepared;
    const { ticket } = prepared;
    const isSwept = await this.#context.sweep(server, { ranges, isWanted, busyShare: 0.5, ticket });
    if (isSwept && isFilled) await this.#untilMoreRoom(max, isWanted);
    return isSwept && this.#plant(isWanted);
  }

  /** The last copy has filled the server, whose own clients were refused then. With the same room the next one would do that again. */
  async #untilMoreRoom(max: number, isWanted: () => boolean): Promise<void> {
    const { clock } = this.#context;
    const until = clock.monotonicMs() + FULL_WAIT_MS;
    let lacking: number | null = null;
    while (isWanted() && clock.monotonicMs() < until) {
      const now = await this.#store.memory();
      if (now.ok) {
        lacking ??= max - now.value.used;
        if (now.value.max - now.value.used > lacking + (1 - FULL_SHARE) * max) return;
      }
      await pause(this.#context, RETRY_MS);
    }
  }

  /** Waits for as long as the server takes no writes. */
  async #plant(isWanted: () => boolean): Promise<boolean> {
    while (isWanted()) {
      const planted = await this.#store.plant(this.#witness);
      this.#hasPlanted ||= planted.ok;
      if (planted.ok || planted.code !== 'REFUSED') return planted.ok;
      this.#context.complain(this.end, planted.message);
      await pause(this.#context, RETRY_MS);
    }
    return false;
  }

  #own(): void {
    if (this.#ownership === 'owner' || this.#isStopped) return;
    this.#run = this.#context.runOf(this.end.meta.dstNodeAddress);
    this.#setOwnership('owner');
    // Clients of the source wait for the answer, which is sent first.
    setImmediate(() => {
      this.#logger.info({ task: this.end.id }, 'took over slots that were moved here');
      void this.#watchReplicas(null, this.#context.clock.monotonicMs());
    });
  }

  #setOwnership(ownership: 'guest' | 'owner'): void {
    if (this.#ownership === ownership || this.#isStopped) return;
    this.#ownership = ownership;
    this.#context.onRoutes();
  }

  /** `offset`: how far a replica has to be; null: it is not known yet. */
  async #watchReplicas(offset: number | null, since: number): Promise<void> {
    const run = this.#run;
    const role = await this.#store.role();
    if (this.#isStopped || this.#ownership !== 'owner' || run !== this.#run) return;
    const { clock } = this.#context;
    const target = offset ?? (role.kind === 'master' ? role.offset : null);
    if (role.kind === 'master' && target !== null) {
      const { replicas } = role;
      const isCopied = replicas.some((replica) => replica.offset >= target);
      const isWaitOver =
        !this.#context.hasReplica(this.end.meta.dstNodeAddress) ||
        clock.monotonicMs() - since >= REPLICA_WAIT_MS;
      if (isCopied || (replicas.length === 0 && isWaitOver)) {
        this.#isSafe = true;
        return;
      }
    }
    this.#cancelTimer = clock.after(RETRY_MS, () => void this.#watchReplicas(target, since));
  }
}

/**
 * A key in one of the slots, beside the copied ones, until the hand-over. If somebody deletes all keys of the server,
 * it is gone, too, which shows that the copy is not complete.
 */
export function witnessOf(ranges: SlotRanges): string {
  const [first] = ranges;
  for (let number = 0; ; number++) {
    const key = `${WITNESS_PREFIX}{${number}}`;
    if (keySlotOf(key) === first?.[0]) return key;
  }
}

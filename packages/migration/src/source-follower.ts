import type { ReplicatedCommand } from '@undermoon/replication-stream';
import { accept, refuse, type Clock, type Outcome } from '@undermoon/runtime';
import type { CopyOrder } from './copy-order.ts';
import { describeError, UNAVAILABLE_ERROR } from './error-replies.ts';
import { MARK_CHANNEL_PREFIX } from './source-tail.ts';
import { ReplyError } from './whole-replies.ts';
import { ChangedKeys } from './changed-keys.ts';
import type { CopyFault, CopyLimits, CopyProgress } from './copy-types.ts';
import type { CopyServer, ServerLink } from './server-link.ts';
import type { SharedScan } from './shared-scan.ts';
import type { SharedSource } from './shared-source.ts';
import type { TailReader } from './shared-tail.ts';

export interface FollowerOptions {
  readonly server: CopyServer;
  /** The connection over which keys are listed. */
  readonly link: ServerLink;
  readonly shared: SharedSource;
  readonly name: string;
  readonly clock: Clock;
  readonly limits: CopyLimits;
  readonly detectSwapDb: boolean;
  /** The order has learned of something. */
  readonly onArrived: () => void;
  readonly onLost: (reason: string) => void;
  readonly onRefused: (reason: string) => void;
}

/** Where a copy begins. */
export interface Followed {
  /** From this offset on all writes of the source will come. Null: only the keys that they change. */
  readonly offset: number | null;
  /** It lists no key before that. */
  readonly scan: SharedScan;
}

/** For how long writes may be gathered. Each by itself would wake this program and the destination. */
const GATHER_MS = 10;

/** Tells a copy what clients write at its source: the writes themselves, or else which keys they change. */
export class SourceFollower {
  readonly #options: FollowerOptions;
  #tail: TailReader | null = null;
  /** In place of `#tail`, where the source lets nobody follow its writes. */
  #changes: ChangedKeys | null = null;
  #order: CopyOrder<unknown> | null = null;
  #isHeld = false;
  #isGathering = false;
  /** Whether writes have come less than `GATHER_MS` ago. */
  #isFed = false;
  #isStopped = false;
  /** An offset that the source has told, and since when the stream could have arrived there. */
  #awaited = { offset: 0, since: 0 };

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  get follows(): CopyProgress['follows'] {
    return this.#changes === null ? 'writes' : 'keys';
  }

  /**
   * `run`: the source's process.
   * `isCluster`: the source has only one database, and its stream has no messages.
   */
  async open(run: string, isCluster: boolean): Promise<Outcome<Followed, CopyFault>> {
    const { server, name, clock, limits, link, shared, onLost, onRefused } = this.#options;
    const { tail, scan, begun } = shared.join(link, run, {
      ...this.#options,
      connectTimeoutMs: limits.connectTimeoutMs,
      busyTimeoutMs: limits.replyTimeoutMs,
      onCommand: (command) => this.#onCommand(command),
    });
    this.#tail = tail;
    await begun;
    if (!link.isUp) {
      tail.close();
      return refuse('STOPPED', 'the copy was stopped');
    }
    const offset = await (isCluster ? tail.open(null) : this.#openAtMark(tail));
    if (offset.ok) return accept({ offset: offset.value, scan });
    if (offset.code !== 'SOURCE_REFUSED' || !link.isUp) return offset;
    // Each copy learns of changes from a moment of its own, so pages that others have asked for may be too old.
    scan.leave(link);
    tail.close();
    const onKeys = (keys: readonly string[] | null): void => this.#onKeys(keys);
    const onDown = (reason: string, isRejected: boolean): void =>
      isRejected ? onRefused(reason) : onLost(reason);
    const { detectSwapDb } = this.#options;
    this.#changes = new ChangedKeys({
      ...limits,
      server,
      name,
      clock,
      detectSwapDb,
      onDown,
      onKeys,
    });
    const opened = await this.#changes.open();
    return opened.ok
      ? accept({ offset: null, scan })
      : refuse(offset.code, `${offset.message}; ${opened.message}`);
  }

  /** From now on this order is told. What came before concerns no key that it will list. */
  feed(order: CopyOrder<unknown>): void {
    this.#order = order;
    this.#tail?.resume();
  }

  /** Stops the stream for a while, or lets it go on. `isGathering`: nobody needs the next writes at once. */
  hold(isHeld: boolean, isGathering: boolean): void {
    if (this.#isHeld) this.#awaited = { offset: 0, since: 0 };
    this.#isHeld = isHeld;
    this.#isGathering = isGathering;
    this.#restrain();
  }

  /** Takes the offset that the source tells now and then. Returns why its stream cannot be relied on; null: it can. */
  lackBefore(offset: number): string | null {
    const { clock, limits } = this.#options;
    const arrived = this.#order?.arrivedOffset ?? offset;
    const now = clock.monotonicMs();
    if (this.#changes !== null || this.#isHeld || arrived >= this.#awaited.offset) {
      this.#awaited = { offset, since: now };
    }
    if (now - this.#awaited.since <= limits.replyTimeoutMs) return null;
    return `the source has told the offset ${this.#awaited.offset}, but ${limits.replyTimeoutMs} ms later its stream of writes is only at ${arrived}`;
  }

  #restrain(): void {
    const isStopped = this.#isHeld || (this.#isGathering && this.#isFed);
    if (isStopped === this.#isStopped) return;
    this.#isStopped = isStopped;
    if (isStopped) this.#tail?.pause();
    else this.#tail?.resume();
  }

  #noteFed(): void {
    if (this.#isFed || !this.#isGathering) return;
    this.#isFed = true;
    this.#options.clock.after(GATHER_MS, () => {
      this.#isFed = false;
      this.#restrain();
    });
  }

  /** Where only keys are told: resolves when the order knows of all changes whose writers had their answers before. */
  async settle(): Promise<void> {
    await this.#changes?.settle();
  }

  close(): void {
    this.#tail?.close();
    this.#changes?.close();
  }

  #onCommand(command: ReplicatedCommand): void {
    const order = this.#order;
    if (order === null) return;
    const { kind, database, offset } = command;
    // Clients of a cluster only use the first database. Others hold the records of proxies.
    const isElsewhere =
      database > 0 && !/^(flushall|swapdb|function)$/i.test(command.word(0).toString());
    if (kind !== 'write') order.onPassed(offset);
    else if (isElsewhere) order.onOtherDatabaseCommand(command);
    else order.onCommand(command);
    this.#noteFed();
    this.#options.onArrived();
  }

  #onKeys(keys: readonly string[] | null): void {
    const order = this.#order;
    if (order === null) return;
    if (keys === null) order.fault = 'EVERYTHING_CHANGED';
    else order.onChanged(keys);
    this.#options.onArrived();
  }

  /** Opens the stream at a published mark, see `SourceTail.open`. New users of Redis 7 may not use any channel. */
  async #openAtMark(tail: TailReader): Promise<Outcome<number, CopyFault>> {
    const { link } = this.#options;
    const probe = await link.tryAsk(
      ['PUBLISH', `${MARK_CHANNEL_PREFIX}probe`, ''],
      UNAVAILABLE_ERROR,
    );
    if (probe instanceof ReplyError) {
      return refuse('SOURCE_REFUSED', describeError('PUBLISH', link.address, probe.message));
    }
    return tail.open((channel) => void link.ask(['PUBLISH', channel, 'begin']));
  }
}

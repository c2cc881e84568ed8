import type { CancelTimer } from '@undermoon/runtime';
import { hasLetGo, OLD_VERSION, parseOldInfo, withArriving, withOldEntry } from './old-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import { entryOf, isTaken, type MoveRecord, takenOver, withoutSlots } from '../task-record.ts';
import { type MigrationContext, pause } from '../migration-context.ts';
import {
  type MigrationDestination,
  type MoveAnswer,
  type MoveVerb,
  witnessOf,
} from '../migration-destination.ts';
import { RecordStore } from '../record-store.ts';
import { KeyFetcher } from './key-fetcher.ts';
import { askProxy, listKeys, sweepObstacle } from './old-access.ts';

export type OldVerb = 'PRECHECK' | 'PRESWITCH' | 'FINALSWITCH';

/** Those after `none` are entries in the server's record. There is no way back. */
const PHASES = ['unread', 'none', 'invited', 'arriving', 'taken'] as const;
type Phase = (typeof PHASES)[number];

/** A source that has asked nothing for so long may be past its questions, which another proxy in this place answered. */
const UNHEARD_MS = 200;
const RETRY_MS = 500;

/** What the destination of a migration does in case its source is, or was, a proxy of undermoon 0.6. */
export class OldSource {
  readonly end: TaskEnd;
  readonly #context: MigrationContext;
  readonly #destination: () => MigrationDestination | undefined;
  #phase: Phase = 'unread';
  /** The version of the source, by its last question. */
  #heard: 'old' | 'new' | null = null;
  #fetcher: KeyFetcher | null = null;
  #problem: string | null = null;
  /** Whether one of the steps runs that take longer than the source waits for an answer. */
  #isBusy = false;
  /** See `#lookForMovedKeys`; null: it has to be found out. */
  #isUntouched: Promise<boolean> | null = null;
  #hasDoubtedKeys = false;
  #isStopped = false;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(
    end: TaskEnd,
    context: MigrationContext,
    destination: () => MigrationDestination | undefined,
  ) {
    this.end = end;
    this.#context = context;
    this.#destination = destination;
    void this.#read();
    this.#watch();
  }

  /** Gets keys while the slots are served here and the source may have some; otherwise null. */
  get fetcher(): KeyFetcher | null {
    return this.#phase === 'arriving' ? this.#fetcher : null;
  }

  /** The line for UMCTL MOVES; null: the source has one. */
  get line(): string | null {
    const isBegun = this.#phase !== 'unread' && this.#phase !== 'none';
    if (!isBegun && this.#heard !== 'old' && !this.#hasDoubtedKeys) return null;
    const { ranges, meta } = this.end;
    const slots = ranges.map((range) => range.join('-')).join(',');
    const serving = this.#fetcher?.isAlone === true ? 'collecting' : 'arriving';
    const phase = this.#phase === 'taken' ? 'given' : this.fetcher === null ? 'preparing' : serving;
    const problem = this.fetcher?.failure ?? this.#problem;
    const facts = `from=${meta.srcNodeAddress} to=${meta.dstNodeAddress} slots=${slots} phase=${phase} keys=${this.#fetcher?.count ?? 0} old=source`;
    return problem === null ? facts : `${facts} problem=${problem}`;
  }

  /** Answers a source of 0.6. False: it has to ask again. */
  async answerOld(verb: OldVerb): Promise<boolean> {
    this.#heard = 'old';
    if (!(await this.#read())) return false;
    if (this.#phase === 'taken') return true;
    if (verb === 'FINALSWITCH') {
      // With an answer it would report the move as done, and it also asks this when its time is over.
      void this.#begin(() => this.#endForOld());
      return false;
    }
    if (this.#fetcher !== null) this.#fetcher.isAlone = false;
    if (verb === 'PRESWITCH') return (await this.#serve()) && this.#fetcher?.isPulling !== true;
    if (this.#phase !== 'none') return true;
    void this.#begin(() => this.#invite());
    return false;
  }

  /** Answers a source of this version that has replaced one of 0.6. Null: there was none, or all has arrived. */
  async answerNew(verb: MoveVerb): Promise<MoveAnswer | null> {
    this.#heard = 'new';
    if (!(await this.#read())) return 'LATER';
    if (this.#phase === 'none' && verb === 'claim') {
      this.#isUntouched ??= this.#lookForMovedKeys();
      if (!(await this.#isUntouched)) return 'LATER';
    }
    if (this.#phase === 'none' || this.#phase === 'taken') return null;
    if (!(await this.#serve())) return 'LATER';
    void this.#begin(() => this.#collect());
    return 'TAKEN';
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#fetcher?.stop();
  }

  /**
   * A source that asks who owns the slots does not know what happened before its time. Two proxies of 0.6 may have begun
   * this move, and left no trace but the keys. True: there are none.
   */
  async #lookForMovedKeys(): Promise<boolean> {
    const record = await this.#change((same) => same);
    if (record !== null) {
      if (isTaken(record, this.end.ranges)) return true;
      const obstacle = await sweepObstacle(this.#context, this.end, record);
      this.#hasDoubtedKeys = obstacle !== null;
      if (obstacle === null) return true;
      this.#complain(obstacle);
    }
    this.#isUntouched = null;
    return false;
  }

  #watch(): void {
    const look = async (): Promise<void> => {
      if (this.#heard !== null || this.#phase === 'taken') return;
      if ((await this.#read()) && this.fetcher === null && (await this.#hasLetGo()))
        await this.#serve();
      if (!this.#isStopped && this.fetcher === null) this.#watch();
    };
    this.#cancelTimer = this.#context.clock.after(UNHEARD_MS, () => void look());
  }

  async #hasLetGo(): Promise<boolean> {
    const reply = await askProxy(this.#context, this.end.meta.srcProxyAddress, ['INFO']);
    return hasLetGo(parseOldInfo(reply, this.end)?.state);
  }

  /** `step` resolves with what is in the way; null: nothing. */
  async #begin(step: () => Promise<string | null>): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const problem = await step();
    if (problem !== null && !this.#isStopped) {
      this.#complain(problem);
      await pause(this.#context, RETRY_MS);
    }
    this.#isBusy = false;
  }

  /** Empties the server of the slots as for a copy. From the answer to PRECHECK on, the source may move keys there. */
  async #invite(): Promise<string | null> {
    const { ranges } = this.end;
    const record = await this.#change((same) => same);
    if (record === null) return this.#problem;
    const obstacle = await sweepObstacle(this.#context, this.end, record);
    if (obstacle !== null) return obstacle;
    const name = `${OLD_VERSION}-${this.#context.clock.monotonicMs()}`;
    while (!this.#isStopped && this.#phase === 'none' && this.#heard === 'old') {
      const answer = await this.#destination()?.answer('prepare', name);
      if (answer === 'TAKEN')
        return 'the slots were handed over before, and the source has old copies of their keys';
      const [, attempt] = answer?.split(' ') ?? [];
      if (attempt !== undefined) {
        await this.#change(
          (now, run) =>
            takenOver(now, ranges, { attempt, run }) && withOldEntry(now, ranges, 'invited'),
          witnessOf(ranges),
        );
        break;
      }
      await pause(this.#context, 10);
    }
    return null;
  }

  /** True: the server remembers that it has the slots, and all event loops serve them. */
  async #serve(): Promise<boolean> {
    if (this.#phase !== 'arriving') {
      const record = await this.#change((now) => withArriving(now, this.end.ranges));
      if (record === null) return false;
    }
    if (this.#phase === 'arriving' || this.#phase === 'taken') return this.#context.settle(null);
    this.#complain('the source has given up the slots, but old copies of their keys are here');
    return false;
  }

  async #endForOld(): Promise<string | null> {
    if (!(await this.#hasLetGo())) {
      return 'the source wants to end the move, and does not say that it has given up the slots: start its proxy again';
    }
    return (await this.#serve()) ? this.#collect() : this.#problem;
  }

  /** Takes the keys that are left in the source's server. Only then the move may be completed. */
  async #collect(): Promise<string | null> {
    const { fetcher } = this;
    const { ranges, meta } = this.end;
    if (fetcher === null) return null;
    fetcher.isAlone = true;
    const isEmpty = await listKeys(this.#context, meta.srcNodeAddress, ranges, async (keys) => {
      const arrived = await Promise.all(keys.map((key) => fetcher.fetch(key)));
      return arrived.every(Boolean) && fetcher.isAlone && !this.#isStopped;
    });
    if (!isEmpty) return `${meta.srcNodeAddress} may still have keys of these slots`;
    // No proxy of 0.6 does this, and an entry from the time when the slots came there must not count again.
    const theirs = new RecordStore(meta.srcNodeAddress, this.#context, () => undefined);
    if ((await theirs.isThere()) === true)
      await theirs.change((record) => withoutSlots(record, ranges));
    theirs.close();
    await this.#change((record) => withOldEntry(record, ranges, 'taken'));
    return null;
  }

  async #read(): Promise<boolean> {
    return this.#phase !== 'unread' || (await this.#change((same) => same)) !== null;
  }

  /** Changes the record, and does what it says then. Null: that failed. */
  async #change(
    edit: (record: MoveRecord, run: string) => MoveRecord | null,
    witness: string | null = null,
  ): Promise<MoveRecord | null> {
    if (this.#isStopped) return null;
    const changed = await this.#context.storeOf(this.end.meta.dstNodeAddress).change(edit, witness);
    if (!changed.ok) {
      this.#problem = changed.message;
      return null;
    }
    const entry = entryOf(changed.value, this.end.ranges);
    const phase =
      PHASES.find((name) => entry?.attempt === OLD_VERSION && entry.state === name) ?? 'none';
    // The usual destination serves from here on, and has to do so before this one stops.
    const isEnding = phase === 'taken' && this.#phase === 'arriving';
    if (isEnding && (await this.#destination()?.answer('claim', '')) !== 'TAKEN') return null;
    return this.#advance(phase) ? changed.value : null;
  }

  #advance(phase: Phase): boolean {
    if (this.#isStopped) return false;
    if (PHASES.indexOf(phase) <= PHASES.indexOf(this.#phase)) return true;
    this.#phase = phase;
    this.#problem = null;
    if (phase === 'none') return true;
    if (phase === 'arriving') this.#fetcher = new KeyFetcher(this.end.meta, this.#context);
    this.#context.onRoutes();
    this.#context.logger.info(
      { task: this.end.id, to: phase },
      'a move of slots from undermoon 0.6 goes on',
    );
    return true;
  }

  #complain(problem: string): void {
    this.#problem = problem;
    this.#context.complain(this.end, problem);
  }
}

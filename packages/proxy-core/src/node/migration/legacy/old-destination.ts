import type { RespValue } from '@undermoon/resp';
import { intersectRanges } from '@undermoon/slots';
import { OLD_VERSION, parseOldInfo, withOldEntry } from './old-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import {
  entryOf,
  isPromised,
  isTaken,
  type MoveRecord,
  withoutSlots,
  withRecordEntry,
} from '../task-record.ts';
import type { MigrationContext } from '../migration-context.ts';
import { MigrationDestination, type MoveAnswer, type MoveVerb } from '../migration-destination.ts';
import { RecordStore } from '../record-store.ts';
import { askProxy, sweepObstacle } from './old-access.ts';

/** A proxy of 0.6 looks at the version last, so this also tells that the migration is in its metadata. */
const OTHER_VERSION = 'switch failed: IncompatibleVersion';

/**
 * What the source of a migration does in case its destination is a proxy of undermoon 0.6: it plays the destination
 * itself, at that proxy's server. That proxy is never told to switch, so it sends its clients here until the commit.
 */
export class OldDestination {
  readonly end: TaskEnd;
  /** Whether the destination's last answer was one of 0.6. */
  isOld = false;
  /** Whether a destination has prepared for these slots, or said that it has them, so that `taken` is about this move. */
  isBegun: boolean;
  /** The process of the destination's server that has the slots, from which this proxy serves them; null: it does not. */
  servedRun: string | null = null;
  problem: string | null = null;
  readonly #context: MigrationContext;
  readonly #store: RecordStore;
  #played: MigrationDestination | null = null;
  #run = '';
  #hasReplica = true;
  /** The attempt for which nothing was in the way, and the last one that the source's record was told of. */
  #allowed = '';
  #noted = '';
  #isStopped = false;

  constructor(end: TaskEnd, context: MigrationContext, isBegun: boolean) {
    this.end = end;
    this.isBegun = isBegun;
    this.#context = context;
    this.#store = new RecordStore(end.meta.dstNodeAddress, context, () => undefined);
  }

  get isFinished(): boolean {
    return this.servedRun !== null && this.#played?.isFinished === true;
  }

  /** Gets the reply of the destination's proxy to a question, and returns the one that counts. Null: there is none. */
  async relay(verb: MoveVerb, word: string, reply: RespValue | null): Promise<RespValue | null> {
    if (reply?.type === 'simple') {
      this.isOld = false;
      this.isBegun ||= /^(?:READY|TAKEN)/.test(reply.value);
      this.problem = null;
      this.#dismiss();
      if (reply.value === 'TAKEN') this.#serveFrom(null);
      return reply;
    }
    const refusal = reply?.type === 'error' ? reply.value : '';
    if (refusal !== OTHER_VERSION) {
      // The move must not be reported as finished if that server has lost it meanwhile.
      if (this.servedRun !== null) await this.#read();
      // A proxy of 0.6 with newer metadata, in which it may own the slots.
      return refusal === 'TASK_NOT_FOUND' ? { type: 'simple', value: 'LATER' } : reply;
    }
    this.isOld = true;
    const answer = await this.#answer(verb, word);
    return answer === null ? null : { type: 'simple', value: answer };
  }

  stop(): void {
    this.#isStopped = true;
    this.#dismiss();
    this.#store.close();
  }

  async #answer(verb: MoveVerb, word: string): Promise<MoveAnswer | null> {
    if (verb === 'take' || (verb === 'prepare' && word === this.#allowed))
      return this.#play(verb, word);
    const { ranges, meta } = this.end;
    const info = parseOldInfo(
      await askProxy(this.#context, meta.dstProxyAddress, ['INFO']),
      this.end,
    );
    const record = await this.#read();
    if (record === null || info === null || info.state === null) return null;
    this.#hasReplica = info.hasReplica;
    if (verb === 'claim' && isTaken(record, ranges)) {
      if (this.isBegun || (await this.#wasBegun())) return this.#play(verb, word);
      return this.#wait(
        `${meta.dstNodeAddress} may have the slots from an earlier move or from this one`,
      );
    }
    const isSwitched = info.state !== 'PRE_CHECK';
    if (isSwitched || (verb === 'claim' && isPromised(record, ranges)))
      return this.#leave(record, isSwitched);
    if (verb === 'claim') return this.#play(verb, word);
    const obstacle =
      (await this.#partnerObstacle()) ?? (await sweepObstacle(this.#context, this.end, record));
    if (obstacle !== null) return this.#wait(obstacle);
    // Only the owner of the slots asks this, and the server has none of their keys. So the entry is of an earlier move.
    if (isTaken(record, ranges) || isPromised(record, ranges)) {
      this.#dismiss();
      if (!(await this.#store.change((now) => withoutSlots(now, ranges))).ok) return null;
    }
    this.#allowed = word;
    return this.#play(verb, word);
  }

  async #play(verb: MoveVerb, word: string): Promise<MoveAnswer | null> {
    if (this.#isStopped || (this.#run === '' && (await this.#read()) === null)) return null;
    this.problem = null;
    this.#played ??= new MigrationDestination(this.end, this.#playedContext(), false);
    const answer = await this.#played.answer(verb, word);
    if (answer.startsWith('READY') && !(await this.#noteBegun(word))) return null;
    if (answer === 'TAKEN') this.#serveFrom(this.#run);
    return answer;
  }

  #playedContext(): MigrationContext {
    return {
      ...this.#context,
      storeOf: () => this.#store,
      runOf: () => undefined,
      hasReplica: () => this.#hasReplica,
      settle: () => Promise.resolve(true),
      onRoutes: () => undefined,
      // Other sources may be copying other slots there. Only the record knows their tickets.
      endCopies: (server) =>
        this.#context.endCopies(server, async () => {
          const record = await this.#store.read();
          if (!record.ok) return null;
          const others = record.value.filter(
            ({ ranges }) => intersectRanges(ranges, this.end.ranges).length === 0,
          );
          return others.map(({ attempt }) => attempt);
        }),
    };
  }

  /** Nobody else tells when that server has lost its memory. */
  async #read(): Promise<MoveRecord | null> {
    const before = this.#run;
    const record = await this.#store.change((same, run) => {
      this.#run = run;
      return same;
    });
    const isKept = record.ok && this.#run === before && isTaken(record.value, this.end.ranges);
    if (!isKept && this.#played?.isOwner === true) this.#dismiss();
    return record.ok
      ? record.value
      : this.#wait(`${this.end.meta.dstNodeAddress}: ${record.message}`);
  }

  /** A source of 0.6 in this place has handed the slots over. Their keys are in both servers, and that proxy fetches them. */
  async #leave(record: MoveRecord, isSwitched: boolean): Promise<MoveAnswer | null> {
    const { id, ranges, meta } = this.end;
    this.#dismiss();
    if (!isPromised(record, ranges)) {
      const noted = await this.#store.change((now) => withOldEntry(now, ranges, 'arriving'));
      if (!noted.ok) return this.#wait(noted.message);
    }
    // It was started again, and has forgotten.
    if (!isSwitched)
      await askProxy(this.#context, meta.dstProxyAddress, [
        'PRESWITCH',
        OLD_VERSION,
        ...id.split(' '),
      ]);
    this.#serveFrom(null);
    this.#wait(
      `undermoon 0.6 began this move, and it ends when ${meta.dstProxyAddress} is replaced, too`,
    );
    return 'TAKEN';
  }

  /** After a failover, a source of 0.6 would take the copied keys for newer than its own. */
  async #partnerObstacle(): Promise<string | null> {
    for (const partner of this.#context.partnersOf(this.end.meta.srcNodeAddress)) {
      const reply = await askProxy(this.#context, partner, ['MOVES']);
      if (reply?.type === 'bulk') continue;
      return `${partner}, which would take over from the source, ${reply === null ? 'does not answer' : 'has to be replaced first: it runs undermoon 0.6'}`;
    }
    return null;
  }

  /** Keeps `isBegun` in the source's server, for whoever has that next. */
  async #noteBegun(attempt: string): Promise<boolean> {
    if (this.#noted === attempt) return true;
    const { ranges, meta } = this.end;
    const entry = { ranges, state: 'given', attempt, run: '' } as const;
    const noted = await this.#context
      .storeOf(meta.srcNodeAddress)
      .change((record) => withRecordEntry(record, entry));
    if (noted.ok) this.#noted = attempt;
    this.isBegun ||= noted.ok;
    return noted.ok;
  }

  async #wasBegun(): Promise<boolean> {
    const record = await this.#context.storeOf(this.end.meta.srcNodeAddress).read();
    const entry = record.ok ? entryOf(record.value, this.end.ranges) : null;
    this.isBegun = entry?.state === 'given' && entry.attempt !== '';
    return this.isBegun;
  }

  #serveFrom(run: string | null): void {
    if (this.servedRun === run || this.#isStopped) return;
    this.servedRun = run;
    this.#context.onRoutes();
  }

  #dismiss(): void {
    this.#played?.stop();
    this.#played = null;
    this.#allowed = '';
  }

  #wait(problem: string): null {
    this.problem = problem;
    if (!this.#isStopped) this.#context.complain(this.end, problem);
    return null;
  }
}

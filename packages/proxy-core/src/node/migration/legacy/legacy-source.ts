import type { CancelTimer } from '@undermoon/runtime';
import {
  hasReleasedSlots,
  LEGACY_VERSION,
  parseLegacyInfo,
  withArriving,
  withLegacyEntry,
} from './legacy-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import {
  findEntry,
  isTaken,
  type MigrationRecord,
  withHandover,
  withoutSlots,
} from '../task-record.ts';
import { type MigrationContext, pause } from '../migration-context.ts';
import {
  type MigrationDestination,
  type MigrationReply,
  type MigrationVerb,
  findWitnessKey,
} from '../migration-destination.ts';
import { RecordStore } from '../record-store.ts';
import { KeyFetcher } from './key-fetcher.ts';
import { sendUmctl, listKeys, findSweepBlocker } from './legacy-access.ts';

export type LegacyVerb = 'PRECHECK' | 'PRESWITCH' | 'FINALSWITCH';

/** Phases only advance. Those after `none` are states in the server's migration record. */
const PHASES = ['unread', 'none', 'prepared', 'arriving', 'taken'] as const;
type Phase = (typeof PHASES)[number];

/** A source that sends nothing for this long may already have completed its handshake with this proxy's predecessor. */
const SOURCE_IDLE_MS = 200;
const RETRY_MS = 500;

/** Lets a migration destination work with a source that runs, or used to run, undermoon 0.6. */
export class LegacySource {
  readonly end: TaskEnd;
  readonly #context: MigrationContext;
  readonly #destination: () => MigrationDestination | undefined;
  #phase: Phase = 'unread';
  /** The version of the source, according to its last request. */
  #sourceVersion: 'legacy' | 'current' | null = null;
  #fetcher: KeyFetcher | null = null;
  #problem: string | null = null;
  /** True while a step is running that outlasts the source's request timeout. */
  #isBusy = false;
  /** The cached result of `#checkUntouched`, or `null` if the check has to run. */
  #isUntouched: Promise<boolean> | null = null;
  #hasUnaccountedKeys = false;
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

  /** The key fetcher while the slots are served here and the source may still have keys, otherwise `null`. */
  get fetcher(): KeyFetcher | null {
    return this.#phase === 'arriving' ? this.#fetcher : null;
  }

  /** The line for UMCTL MIGRATIONS, or `null` if the source reports this migration. */
  get line(): string | null {
    const hasStarted = this.#phase !== 'unread' && this.#phase !== 'none';
    if (!hasStarted && this.#sourceVersion !== 'legacy' && !this.#hasUnaccountedKeys) return null;
    const { ranges, meta } = this.end;
    const slots = ranges.map((range) => range.join('-')).join(',');
    const serving = this.#fetcher?.isDirect === true ? 'collecting' : 'arriving';
    const phase =
      this.#phase === 'taken' ? 'handed-over' : this.fetcher === null ? 'preparing' : serving;
    const problem = this.fetcher?.failure ?? this.#problem;
    const status = `from=${meta.srcNodeAddress} to=${meta.dstNodeAddress} slots=${slots} phase=${phase} keys=${this.#fetcher?.count ?? 0} legacy=source`;
    return problem === null ? status : `${status} problem=${problem}`;
  }

  /** Handles a request from an undermoon 0.6 source. Resolves to false if the source must retry. */
  async handleLegacy(verb: LegacyVerb): Promise<boolean> {
    this.#sourceVersion = 'legacy';
    if (!(await this.#read())) return false;
    if (this.#phase === 'taken') return true;
    if (verb === 'FINALSWITCH') {
      // Do not confirm yet: the source would report the migration as done, and it also sends FINALSWITCH when it
      // merely times out.
      void this.#runStep(() => this.#finishLegacy());
      return false;
    }
    if (this.#fetcher !== null) this.#fetcher.isDirect = false;
    if (verb === 'PRESWITCH') return (await this.#serve()) && this.#fetcher?.isPulling !== true;
    if (this.#phase !== 'none') return true;
    void this.#runStep(() => this.#prepareImport());
    return false;
  }

  /**
   * Handles a request from a current source that replaced an undermoon 0.6 one. Resolves to `null` if there was no
   * legacy source or all keys have arrived.
   */
  async handleCurrent(verb: MigrationVerb): Promise<MigrationReply | null> {
    this.#sourceVersion = 'current';
    if (!(await this.#read())) return 'PENDING';
    if (this.#phase === 'none' && verb === 'claim') {
      this.#isUntouched ??= this.#checkUntouched();
      if (!(await this.#isUntouched)) return 'PENDING';
    }
    if (this.#phase === 'none' || this.#phase === 'taken') return null;
    if (!(await this.#serve())) return 'PENDING';
    void this.#runStep(() => this.#collect());
    return 'TAKEN';
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#fetcher?.stop();
  }

  /**
   * A source that asks who owns the slots does not know the migration's history. Two undermoon 0.6 proxies may have
   * started it, leaving no trace except the migrated keys. Resolves to true if there are no such keys.
   */
  async #checkUntouched(): Promise<boolean> {
    const record = await this.#change((same) => same);
    if (record !== null) {
      if (isTaken(record, this.end.ranges)) return true;
      const blocker = await findSweepBlocker(this.#context, this.end, record);
      this.#hasUnaccountedKeys = blocker !== null;
      if (blocker === null) return true;
      this.#reportStall(blocker);
    }
    this.#isUntouched = null;
    return false;
  }

  #watch(): void {
    const poll = async (): Promise<void> => {
      if (this.#sourceVersion !== null || this.#phase === 'taken') return;
      if ((await this.#read()) && this.fetcher === null && (await this.#hasSourceReleased()))
        await this.#serve();
      if (!this.#isStopped && this.fetcher === null) this.#watch();
    };
    this.#cancelTimer = this.#context.clock.after(SOURCE_IDLE_MS, () => void poll());
  }

  async #hasSourceReleased(): Promise<boolean> {
    const reply = await sendUmctl(this.#context, this.end.meta.srcProxyAddress, ['INFO']);
    return hasReleasedSlots(parseLegacyInfo(reply, this.end)?.state);
  }

  /** Runs one step at a time. `step` resolves to an error message, or `null` on success. */
  async #runStep(step: () => Promise<string | null>): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const problem = await step();
    if (problem !== null && !this.#isStopped) {
      this.#reportStall(problem);
      await pause(this.#context, RETRY_MS);
    }
    this.#isBusy = false;
  }

  /**
   * Clears the slots on the server, as for a regular transfer. The source may migrate keys there as soon as
   * PRECHECK is confirmed.
   */
  async #prepareImport(): Promise<string | null> {
    const { ranges } = this.end;
    const record = await this.#change((same) => same);
    if (record === null) return this.#problem;
    const blocker = await findSweepBlocker(this.#context, this.end, record);
    if (blocker !== null) return blocker;
    const name = `${LEGACY_VERSION}-${this.#context.clock.monotonicMs()}`;
    while (!this.#isStopped && this.#phase === 'none' && this.#sourceVersion === 'legacy') {
      const reply = await this.#destination()?.handle('prepare', name);
      if (reply === 'TAKEN')
        return 'the slots were already handed over, and the source has stale copies of their keys';
      const [status, ...args] = reply?.split(' ') ?? [];
      if (status === 'PENDING' && args.length > 0) this.#reportStall(args.join(' '));
      const [attempt] = args;
      if (status === 'READY' && attempt !== undefined) {
        await this.#change(
          (now, run) =>
            withHandover(now, ranges, { attempt, run }) && withLegacyEntry(now, ranges, 'prepared'),
          findWitnessKey(ranges),
        );
        break;
      }
      await pause(this.#context, 10);
    }
    return null;
  }

  /** Resolves to true once the server's record shows that it owns the slots and all event loops serve them. */
  async #serve(): Promise<boolean> {
    if (this.#phase !== 'arriving') {
      const record = await this.#change((now) => withArriving(now, this.end.ranges));
      if (record === null) return false;
    }
    if (this.#phase === 'arriving' || this.#phase === 'taken') return this.#context.settle(null);
    this.#reportStall(
      'the source has released the slots, but the destination has stale copies of their keys',
    );
    return false;
  }

  async #finishLegacy(): Promise<string | null> {
    if (!(await this.#hasSourceReleased())) {
      return 'the source is finishing the migration without having released the slots; restart its proxy';
    }
    return (await this.#serve()) ? this.#collect() : this.#problem;
  }

  /** Pulls the keys that remain on the source server. The migration may be committed only after that. */
  async #collect(): Promise<string | null> {
    const { fetcher } = this;
    const { ranges, meta } = this.end;
    if (fetcher === null) return null;
    fetcher.isDirect = true;
    const isEmpty = await listKeys(this.#context, meta.srcNodeAddress, ranges, async (keys) => {
      const arrived = await Promise.all(keys.map((key) => fetcher.fetch(key)));
      return arrived.every(Boolean) && fetcher.isDirect && !this.#isStopped;
    });
    if (!isEmpty) return `${meta.srcNodeAddress} may still have keys of these slots`;
    // Undermoon 0.6 does not clear the source's record, and an entry from when the slots arrived there must not
    // become valid again.
    const sourceStore = new RecordStore(meta.srcNodeAddress, this.#context, () => undefined);
    if ((await sourceStore.mayExist()) === true)
      await sourceStore.change((record) => withoutSlots(record, ranges));
    sourceStore.close();
    await this.#change((record) => withLegacyEntry(record, ranges, 'taken'));
    return null;
  }

  async #read(): Promise<boolean> {
    return this.#phase !== 'unread' || (await this.#change((same) => same)) !== null;
  }

  /** Updates the record and advances to the phase that it shows. Resolves to `null` on failure. */
  async #change(
    edit: (record: MigrationRecord, run: string) => MigrationRecord | null,
    witness: string | null = null,
  ): Promise<MigrationRecord | null> {
    if (this.#isStopped) return null;
    const changed = await this.#context
      .getStore(this.end.meta.dstNodeAddress)
      .change(edit, witness);
    if (!changed.ok) {
      this.#problem = changed.message;
      return null;
    }
    const entry = findEntry(changed.value, this.end.ranges);
    const phase =
      PHASES.find((name) => entry?.attempt === LEGACY_VERSION && entry.state === name) ?? 'none';
    // The regular destination serves the slots from now on, and must start before this one stops.
    const isEnding = phase === 'taken' && this.#phase === 'arriving';
    if (isEnding && (await this.#destination()?.handle('claim', '')) !== 'TAKEN') return null;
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
      'slot migration from undermoon 0.6 changed phase',
    );
    return true;
  }

  #reportStall(problem: string): void {
    this.#problem = problem;
    this.#context.reportStall(this.end, problem);
  }
}

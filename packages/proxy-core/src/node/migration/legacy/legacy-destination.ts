import type { ControlResult } from '@undermoon/resp/node';
import { ok } from '@undermoon/runtime';
import { intersectRanges } from '@undermoon/slots';
import { LEGACY_VERSION, parseLegacyInfo, withLegacyEntry } from './legacy-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import {
  findEntry,
  isLegacyInProgress,
  isTaken,
  type MigrationRecord,
  withoutSlots,
  withRecordEntry,
} from '../task-record.ts';
import type { MigrationContext } from '../migration-context.ts';
import {
  MigrationDestination,
  type MigrationReply,
  type MigrationVerb,
} from '../migration-destination.ts';
import { RecordStore } from '../record-store.ts';
import { sendUmctl, findSweepBlocker } from './legacy-access.ts';

/** An undermoon 0.6 proxy checks the version last, so this error also proves that the migration is in its metadata. */
const OTHER_VERSION = 'switch failed: IncompatibleVersion';

/**
 * Lets a migration source work with an undermoon 0.6 destination, by running the destination side itself against
 * that proxy's server. The 0.6 proxy is never told to switch, so it redirects its clients here until the commit.
 */
export class LegacyDestination {
  readonly end: TaskEnd;
  /** True if the destination's last reply came from undermoon 0.6. */
  isLegacy = false;
  /**
   * True once a destination has prepared for these slots or reported owning them, so that a `taken` entry refers to
   * this migration.
   */
  hasStarted: boolean;
  /**
   * The run ID of the destination server from which this proxy serves the slots, or `null` if it does not serve
   * them.
   */
  servedRun: string | null = null;
  problem: string | null = null;
  readonly #context: MigrationContext;
  readonly #store: RecordStore;
  #emulated: MigrationDestination | null = null;
  #run = '';
  #hasReplica = true;
  /** The last attempt that passed the safety checks. */
  #allowedAttempt = '';
  #persistedAttempt = '';
  #isStopped = false;

  constructor(end: TaskEnd, context: MigrationContext, hasStarted: boolean) {
    this.end = end;
    this.hasStarted = hasStarted;
    this.#context = context;
    this.#store = new RecordStore(end.meta.dstNodeAddress, context, () => undefined);
  }

  get isFinished(): boolean {
    return this.servedRun !== null && this.#emulated?.isFinished === true;
  }

  /** Translates the destination proxy's reply into the effective reply, or `null` if there is none. */
  async relay(
    verb: MigrationVerb,
    arg: string,
    reply: ControlResult,
  ): Promise<ControlResult | null> {
    if (reply.ok && reply.value.type === 'simple') {
      this.isLegacy = false;
      this.hasStarted ||= /^(?:READY|TAKEN)/.test(reply.value.value);
      this.problem = null;
      this.#stopEmulation();
      if (reply.value.value === 'TAKEN') this.#serveFrom(null);
      return reply;
    }
    const error = reply.ok ? '' : reply.message;
    if (error !== OTHER_VERSION) {
      // The migration must not be reported as finished if that server has since lost the data.
      if (this.servedRun !== null) await this.#read();
      // TASK_NOT_FOUND comes from a 0.6 proxy with newer metadata, in which it may own the slots.
      return error === 'TASK_NOT_FOUND' ? ok({ type: 'simple', value: 'PENDING' }) : reply;
    }
    this.isLegacy = true;
    const result = await this.#handle(verb, arg);
    return result === null ? null : ok({ type: 'simple', value: result });
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopEmulation();
    this.#store.close();
  }

  async #handle(verb: MigrationVerb, arg: string): Promise<MigrationReply | null> {
    if (verb === 'take' || (verb === 'prepare' && arg === this.#allowedAttempt))
      return this.#emulate(verb, arg);
    const { ranges, meta } = this.end;
    const info = parseLegacyInfo(
      await sendUmctl(this.#context, meta.dstProxyAddress, ['INFO']),
      this.end,
    );
    const record = await this.#read();
    if (record === null || info === null || info.state === null) return null;
    this.#hasReplica = info.hasReplica;
    if (verb === 'claim' && isTaken(record, ranges)) {
      if (this.hasStarted || (await this.#wasBegun())) return this.#emulate(verb, arg);
      return this.#reportStall(
        `${meta.dstNodeAddress} owns the slots, but it is unknown whether from this migration or an earlier one`,
      );
    }
    const isSwitched = info.state !== 'PRE_CHECK';
    if (isSwitched || (verb === 'claim' && isLegacyInProgress(record, ranges)))
      return this.#deferToLegacyHandover(record, isSwitched);
    if (verb === 'claim') return this.#emulate(verb, arg);
    const blocker =
      (await this.#findPartnerBlocker()) ??
      (await findSweepBlocker(this.#context, this.end, record));
    if (blocker !== null) return this.#reportStall(blocker);
    // Only the slot owner sends `prepare`, and the server has no keys in these slots, so the entry is from an
    // earlier migration.
    if (isTaken(record, ranges) || isLegacyInProgress(record, ranges)) {
      this.#stopEmulation();
      if (!(await this.#store.change((now) => withoutSlots(now, ranges))).ok) return null;
    }
    this.#allowedAttempt = arg;
    return this.#emulate(verb, arg);
  }

  async #emulate(verb: MigrationVerb, arg: string): Promise<MigrationReply | null> {
    if (this.#isStopped || (this.#run === '' && (await this.#read()) === null)) return null;
    this.problem = null;
    this.#emulated ??= new MigrationDestination(this.end, this.#createEmulatedContext(), false);
    const result = await this.#emulated.handle(verb, arg);
    if (result.startsWith('READY') && !(await this.#persistBegun(arg))) return null;
    if (result === 'TAKEN') this.#serveFrom(this.#run);
    return result;
  }

  #createEmulatedContext(): MigrationContext {
    return {
      ...this.#context,
      getStore: () => this.#store,
      getRunId: () => undefined,
      hasReplica: () => this.#hasReplica,
      settle: () => Promise.resolve(true),
      onRoutes: () => undefined,
      // Other sources may be transferring other slots to that server. Only the record has their tickets.
      endTransfers: (server) =>
        this.#context.endTransfers(server, async () => {
          const record = await this.#store.read();
          if (!record.ok) return null;
          const others = record.value.filter(
            ({ ranges }) => intersectRanges(ranges, this.end.ranges).length === 0,
          );
          return others.map(({ attempt }) => attempt);
        }),
    };
  }

  /** Reads the record and checks the run ID, since nothing else detects that the server has restarted empty. */
  async #read(): Promise<MigrationRecord | null> {
    const before = this.#run;
    const record = await this.#store.change((same, run) => {
      this.#run = run;
      return same;
    });
    const isKept = record.ok && this.#run === before && isTaken(record.value, this.end.ranges);
    if (!isKept && this.#emulated?.isOwner === true) this.#stopEmulation();
    return record.ok
      ? record.value
      : this.#reportStall(`${this.end.meta.dstNodeAddress}: ${record.message}`);
  }

  /**
   * Defers to a handover made by the undermoon 0.6 source that this proxy replaced. The keys are spread over both
   * servers, and the destination proxy fetches them.
   */
  async #deferToLegacyHandover(
    record: MigrationRecord,
    isSwitched: boolean,
  ): Promise<MigrationReply | null> {
    const { id, ranges, meta } = this.end;
    this.#stopEmulation();
    if (!isLegacyInProgress(record, ranges)) {
      const written = await this.#store.change((now) => withLegacyEntry(now, ranges, 'arriving'));
      if (!written.ok) return this.#reportStall(written.message);
    }
    // The destination proxy has restarted and lost its migration state.
    if (!isSwitched)
      await sendUmctl(this.#context, meta.dstProxyAddress, [
        'PRESWITCH',
        LEGACY_VERSION,
        ...id.split(' '),
      ]);
    this.#serveFrom(null);
    this.#reportStall(
      `undermoon 0.6 started this migration; upgrade ${meta.dstProxyAddress} to finish it`,
    );
    return 'TAKEN';
  }

  /**
   * Blocks the migration while a partner proxy may run undermoon 0.6. After a failover it would treat the
   * transferred keys as newer than its own.
   */
  async #findPartnerBlocker(): Promise<string | null> {
    for (const partner of this.#context.getPartners(this.end.meta.srcNodeAddress)) {
      const client = this.#context.peers.createClient({ ...this.#context, address: partner });
      const reply = await client.call(['UMCTL', 'MIGRATIONS']);
      client.destroy();
      if (reply.ok) continue;
      return `${partner}, the failover partner of the source, ${reply.code === 'ERROR_REPLY' ? 'runs undermoon 0.6 and must be upgraded first' : 'is not responding'}`;
    }
    return null;
  }

  /** Persists `hasStarted` on the source server, for any proxy that takes over this migration. */
  async #persistBegun(attempt: string): Promise<boolean> {
    if (this.#persistedAttempt === attempt) return true;
    const { ranges, meta } = this.end;
    const entry = { ranges, state: 'handed-over', attempt, run: '' } as const;
    const written = await this.#context
      .getStore(meta.srcNodeAddress)
      .change((record) => withRecordEntry(record, entry));
    if (written.ok) this.#persistedAttempt = attempt;
    this.hasStarted ||= written.ok;
    return written.ok;
  }

  async #wasBegun(): Promise<boolean> {
    const record = await this.#context.getStore(this.end.meta.srcNodeAddress).read();
    const entry = record.ok ? findEntry(record.value, this.end.ranges) : null;
    this.hasStarted = entry?.state === 'handed-over' && entry.attempt !== '';
    return this.hasStarted;
  }

  #serveFrom(run: string | null): void {
    if (this.servedRun === run || this.#isStopped) return;
    this.servedRun = run;
    this.#context.onRoutes();
  }

  #stopEmulation(): void {
    this.#emulated?.stop();
    this.#emulated = null;
    this.#allowedAttempt = '';
  }

  #reportStall(problem: string): null {
    this.problem = problem;
    if (!this.#isStopped) this.#context.reportStall(this.end, problem);
    return null;
  }
}

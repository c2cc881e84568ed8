import {
  BrokerClientError,
  type BrokerClient,
  type PromotedShard,
  type RoleStatus,
  type StandbyReport,
} from '@undermoon/broker-api/client';
import { pollBroker } from '@undermoon/broker-api/internal';
import { formatPrefixes } from '@undermoon/cluster-meta';
import { getErrorMessage, sleep, type Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import type { Archive } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import type { Points } from './points.ts';
import { findRole } from './promote.ts';
import type { StandbyLayout } from './standby-layout.ts';
import type { HeldPoint, Standby } from './standby.ts';

const POLL_MS = 200;
const RETRY_MS = 1000;
const CHECK_INTERVAL_MS = 1000;
const REPORT_INTERVAL_MS = 1000;
/** The servers are masters by then, and would have to be loaded again. */
const COMMIT_TIMEOUT_MS = 300_000;
const ERROR_CHARS_MAX = 1024;
/** Waiting does not help with these. */
const FINAL_CODES: readonly string[] = [
  'UNAUTHORIZED',
  'FORBIDDEN',
  'ROLE_MISMATCH',
  'CLUSTER_NOT_FOUND',
];

type Mode = NonNullable<RoleStatus['promotion']>;

interface RunnerOptions {
  readonly broker: BrokerClient;
  readonly cluster: string;
  readonly signal: AbortSignal;
  /** The ID under which the broker lets this process change the standby. */
  readonly runner: string;
  readonly archive: Archive;
  readonly standby: Standby;
  readonly layout: StandbyLayout;
  readonly points: Points;
  readonly isFixed: boolean;
  /** True if the cluster already is a standby of this archive. */
  readonly isResumed: boolean;
  readonly logger: Logger;
  readonly onPoint: ((time: number) => void) | undefined;
}

/** Schedules the steps of a standby, reports them to the broker, and carries out the promotion that is requested there. */
export class StandbyRunner {
  readonly #options: RunnerOptions;
  /** Aborts the requests to the store, so that one which hangs does not hold up a promotion that needs none. */
  #interrupt = new AbortController();
  #interruptible: Archive | null = null;
  #request: Mode | null = null;
  /** True while the broker accepts this process as the runner. */
  #hasLease: boolean;
  #error: string | null = null;
  #brokerError: string | null = null;
  /** Why the requested promotion has failed, until the broker knows. */
  #promotionError: string | null = null;
  #failure: Error | null = null;
  #isPromoting = false;
  /** Whether the archive may have this standby's mark, or `null` until that has been read. */
  #isMarked: boolean | null;
  #checkedAt = -Infinity;
  /** The last point that the servers have had. It does not change while they go to the next. */
  #shown: HeldPoint | null = null;

  constructor(options: RunnerOptions) {
    this.#options = options;
    this.#hasLease = !options.isResumed;
    this.#isMarked = options.isResumed && !options.isFixed ? null : false;
  }

  /** Returns the time of the promoted point, or `null` after an abort. */
  async run(): Promise<number | null> {
    const { signal, layout } = this.#options;
    const ended = new AbortController();
    const watching = this.#watch(ended.signal);
    let promotedTime: number | null = null;
    try {
      while (!signal.aborted && promotedTime === null) {
        if (this.#failure !== null) throw this.#failure;
        const startedAt = performance.now();
        if (this.#hasLease) promotedTime = await this.#step();
        const pauseMs = this.#error === null || this.#request !== null ? POLL_MS : RETRY_MS;
        if (promotedTime === null)
          await sleep(systemClock, Math.max(0, startedAt + pauseMs - performance.now()), signal);
      }
      return promotedTime;
    } finally {
      ended.abort();
      await watching;
      const report = { ...this.#describe(), phase: 'stopped' } as const;
      // Without this, the next process only waits for the lease to expire.
      if (promotedTime === null && layout.clusterId !== null)
        await this.#send(report).catch(() => undefined);
    }
  }

  async #step(): Promise<number | null> {
    const { broker, cluster, standby, layout, logger, isResumed } = this.#options;
    const archive = this.#getArchive();
    const mode = this.#promotionError === null ? this.#request : null;
    let error: string | null = null;
    try {
      if (isResumed && layout.clusterId === null) {
        standby.recall((await findRole(broker, cluster))?.lastSequence ?? 0);
        await layout.read();
      }
      if (mode !== null || performance.now() - this.#checkedAt >= CHECK_INTERVAL_MS) {
        await standby.check();
        this.#checkedAt = performance.now();
      }
      if (mode !== 'unfenced') this.#isMarked ??= await this.#readOwnMark(archive);
      if (mode !== null) return await this.#promote(archive, mode);
      await standby.advance(archive, { isThorough: this.#error !== null, repairs: true });
    } catch (cause) {
      if (archive.signal?.aborted === true) return null;
      if (mode === null) this.#failIfFinal(cause);
      error = getErrorMessage(cause);
      if (mode !== null) this.#promotionError = error;
      if (mode !== null && this.#isMarked === true) {
        this.#promotionError = `${error.replace(/\.$/, '')}. ${this.#adviceToFinish}`;
        this.#isMarked = null;
      }
    }
    error ??= [...layout.shards.values()].find((shard) => shard.error !== null)?.error ?? null;
    if (this.#isMarked === true)
      error ??= `its promotion has not finished. ${this.#adviceToFinish}`;
    if (error !== this.#error && error !== null)
      logger.warn({ error }, 'the standby has a problem');
    if (error !== this.#error && error === null) logger.info({}, 'the standby has recovered');
    this.#error = error;
    const [before, { held }] = [this.#shown, standby];
    this.#shown = held;
    if (held !== null && held !== before) this.#options.onPoint?.(held.point.time);
    return null;
  }

  /** `AbortSignal.any` can leak for as long as a source lives, so a signal is used until it is aborted. */
  #getArchive(): Archive {
    if (this.#interruptible?.signal?.aborted === false) return this.#interruptible;
    const { archive, signal } = this.#options;
    this.#interrupt = new AbortController();
    const either = AbortSignal.any([signal, this.#interrupt.signal]);
    return (this.#interruptible = archive.withStore(archive.store, either));
  }

  async #readOwnMark(archive: Archive): Promise<boolean> {
    const mark = await archive.readPromotion();
    return mark?.clusterId === this.#options.layout.clusterId;
  }

  async #promote(archive: Archive, mode: Mode): Promise<number> {
    const { standby, isFixed, logger } = this.#options;
    const isFencing = !isFixed && mode !== 'unfenced';
    if (isFencing) await this.#catchUp(archive, mode);
    else if (mode === 'planned') this.#checkMatch();
    await standby.copyConfig();
    // The mark stops the old primary, so from there on, withdrawing the request would leave no primary.
    if (this.#request !== mode) throw new BackupError('INTERRUPTED', 'the promotion was withdrawn');
    if (isFencing) {
      await this.#mark(archive, this.#requireHeld());
      // The primary may have stored more until now, or have been made writable again. See archiver/role-watch.ts.
      await this.#catchUp(archive, mode);
      await this.#mark(archive, this.#requireHeld());
      await standby.copyConfig();
    }
    const held = this.#requireHeld();
    const { time, marks } = held.point;
    if (marks.some(({ isSkewed }) => isSkewed))
      logger.warn(
        {},
        'the point is skewed: it can have a write and lack an earlier one on another shard',
      );
    if (!this.#hasLease) throw new BackupError('INTERRUPTED', 'another process runs the standby');
    this.#isPromoting = true;
    try {
      const shards = await standby.finish(mode === 'planned');
      // The servers are masters now, so the promotion goes on. A failback then only asks for a confirmation.
      if (isFencing && mode === 'planned')
        await this.#mark(archive, held, true).catch((error: unknown) =>
          logger.warn({ error: getErrorMessage(error) }, 'cannot record that no write was lost'),
        );
      await this.#commit(shards, formatPrefixes(marks[0]?.keyPrefixes));
    } catch (error) {
      this.#isPromoting = false;
      throw error;
    }
    return time;
  }

  /** A forced promotion makes do with the point that its user has seen. */
  async #catchUp(archive: Archive, mode: Mode): Promise<void> {
    const { standby, logger } = this.#options;
    try {
      for (let before; before !== standby.held;) {
        before = standby.held;
        await standby.advance(archive, { isThorough: true, repairs: false });
        if (standby.isUpToDate) break;
      }
    } catch (error) {
      if (mode === 'planned' || standby.held === null) throw error;
      logger.warn(
        { error: getErrorMessage(error) },
        'cannot apply newer points before the promotion',
      );
    }
    await standby.check();
    const { config } = this.#requireHeld();
    if (mode === 'planned' && !(standby.isUpToDate && config.role === 'demoted')) {
      const message =
        'the primary has not been demoted at the newest point. Run "undermoon standby demote" at the primary';
      throw new BackupError('REFUSED', message);
    }
    // Until the mark, a failure leaves the old primary as it is.
    await standby.applyTails();
    if (mode === 'planned') this.#checkMatch();
  }

  /** @param isFinal Claims that nothing is lost, which is known only once the servers have accepted the last commands. */
  async #mark(archive: Archive, { point }: HeldPoint, isFinal = false): Promise<void> {
    const { layout, standby, points, logger } = this.#options;
    const promotion = {
      clusterId: layout.clusterId ?? '',
      time: point.startTime,
      isFinal,
    };
    // The configuration of a point before a break may have expired.
    const newest = standby.isUpToDate
      ? point
      : await points.fetchNewest(archive).catch(() => point);
    const onRisk = (): void =>
      logger.warn(
        {},
        'the store has no conditional writes, so make sure that no other standby is being promoted',
      );
    // A request that fails may have been carried out.
    this.#isMarked = true;
    if (await archive.writePromotion(promotion, newest.config, onRisk)) return;
    this.#isMarked = false;
    const message = `another standby of ${archive.store.location} has been promoted. Follow that cluster's archive instead, or use options.unfenced`;
    throw new BackupError('REFUSED', message);
  }

  async #commit(shards: readonly PromotedShard[], keyPrefixes: string): Promise<void> {
    const { broker, cluster: name, runner } = this.#options;
    await pollBroker(async () => {
      // The reply to an earlier attempt may have been lost.
      const meta = await broker.cluster(name);
      if (meta !== null && meta.config.role === undefined) return;
      await broker.call('promoteStandby', {
        params: { name },
        body: { runner, shards, keyPrefixes },
      });
    }, COMMIT_TIMEOUT_MS);
  }

  #checkMatch(): void {
    const { difference } = this.#options.standby;
    if (difference === null) return;
    throw new BackupError(
      'REFUSED',
      `${difference}. To accept its data as it is, use options.force`,
    );
  }

  get #adviceToFinish(): string {
    return `The archive may be marked already, which stops the old primary, so run "undermoon standby promote ${this.#options.cluster}" again`;
  }

  #requireHeld(): HeldPoint {
    const { held } = this.#options.standby;
    if (held !== null) return held;
    throw new BackupError(
      'NOT_COVERED',
      `the standby has no complete point${this.#error ? `: ${this.#error}` : ''}`,
    );
  }

  /** Reports to the broker and polls it for requests, also while a step takes long. */
  async #watch(ended: AbortSignal): Promise<void> {
    const { broker, cluster, layout, isResumed, logger } = this.#options;
    let [sent, sentAt] = ['', -Infinity];
    for (; !ended.aborted; await sleep(systemClock, POLL_MS, ended)) {
      if (!isResumed && layout.clusterId === null) continue;
      try {
        const report = this.#describe();
        const news = JSON.stringify({ ...report, pointTime: null, sequence: null });
        if (news !== sent || performance.now() - sentAt >= REPORT_INTERVAL_MS) {
          await this.#send(report);
          [sent, sentAt, this.#hasLease] = [news, performance.now(), true];
        }
        const { roles } = await broker.call('clusterRoles');
        const request = roles.find((each) => each.cluster === cluster)?.promotion ?? null;
        if (request === 'unfenced' && this.#request !== request) this.#interrupt.abort();
        this.#request = request;
        if (report.hasPromotionFailed) [this.#promotionError, sent] = [null, ''];
        this.#brokerError = null;
      } catch (cause) {
        // The promotion itself ends the cluster's time as a standby.
        if (this.#isPromoting) continue;
        this.#failIfFinal(cause);
        if (cause instanceof BrokerClientError && cause.code === 'IN_USE') this.#hasLease = false;
        const error = getErrorMessage(cause);
        if (error !== this.#brokerError) logger.warn({ error }, 'cannot report to the broker');
        this.#brokerError = error;
      }
    }
  }

  #describe(): StandbyReport {
    const { runner, layout, standby, isFixed } = this.#options;
    const shards = [...layout.shards.values()];
    const isIntact = [...(this.#shown?.tails.keys() ?? [])].every(
      (id) => layout.shards.get(id)?.position !== null,
    );
    const shown = isIntact ? this.#shown : null;
    return {
      runner,
      phase: shown === null ? 'loading' : isFixed ? 'holding' : 'following',
      pointTime: shown?.point.time ?? null,
      ...(shown && { sequence: shown.point.sequence }),
      isFinal: shown?.config.role === 'demoted' && standby.difference === null,
      ...(!isFixed && shown?.config.canFence === false && { canFence: false }),
      missingReplicas: shards.reduce((sum, shard) => sum + shard.missingReplicas, 0),
      error: (this.#promotionError ?? this.#error)?.slice(0, ERROR_CHARS_MAX) ?? null,
      hasPromotionFailed: this.#promotionError !== null,
    };
  }

  #send(body: StandbyReport): Promise<void> {
    const { broker, cluster: name } = this.#options;
    return broker.call('reportStandby', { params: { name }, body });
  }

  #failIfFinal(error: unknown): void {
    if (error instanceof BrokerClientError && FINAL_CODES.includes(error.code))
      this.#failure ??= new BackupError('REFUSED', error.message, { cause: error });
  }
}

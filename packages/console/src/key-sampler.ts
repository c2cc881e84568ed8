import { getKeyStats, getSlowLog, type AdminOptions, type KeyStats } from '@undermoon/admin';
import type { ConsoleRequest, TokenRole } from '@undermoon/broker-api';
import { getOrCreate, nameSome, type Clock } from '@undermoon/runtime';

import type { SlowLog } from './api-types.ts';
import { describeError } from './errors.ts';
import { addHeatRow, type HeatRow } from './heat.ts';
import { SharedQuery } from './shared-query.ts';

const INTERVAL_MS_MIN = 2000;
/** Each query opens a connection to every proxy of the cluster. */
const INTERVAL_MS_PER_PROXY = 100;
const HEAT_INTERVAL_MS_MIN = 5000;
/** A scan takes a quarter of a master's time, so on average it costs less than 1%. */
const SCAN_MS = 500;
const SCAN_INTERVAL_MS = 15_000;
/** For this long after the view is opened, an incomplete scan continues with every query, to find big keys sooner. */
const EAGER_SCAN_MS = 60_000;
const KEY_COUNT = 50;
const SLOW_LOG_COUNT = 200;

/** The latest key statistics of a cluster. */
export interface KeySample {
  readonly time: number;
  /** `null` if no proxy replied. Its `memory` is that of the latest scan. */
  readonly stats: KeyStats | null;
  readonly notices: readonly string[];
}

/** Queries the proxies of one cluster for key statistics, at a limited rate however many pages are open. */
export class KeySampler {
  /** Replaced, never modified. */
  heat: readonly HeatRow[] = [];
  proxyCount = 0;
  readonly #options: AdminOptions & { readonly cluster: string };
  readonly #clock: Clock;
  readonly #keys = new SharedQuery<KeySample>();
  /** The broker decides by the role what the slow log shows. */
  readonly #slowLogs = new Map<TokenRole, SharedQuery<SlowLog>>();
  #heatQueriedAt = -Infinity;
  #viewOpenedAt = -Infinity;
  #scan: { readonly at: number; readonly memory: KeyStats['memory'] } | null = null;

  constructor(options: AdminOptions & { readonly cluster: string }, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  getKeys(): Promise<KeySample> {
    return this.#keys.get(this.#clock.monotonicMs(), this.#intervalMs, () => this.#queryKeys());
  }

  getSlowLog(request: ConsoleRequest): Promise<SlowLog> {
    const shared = getOrCreate(this.#slowLogs, request.caller.role, () => new SharedQuery());
    return shared.get(this.#clock.monotonicMs(), this.#intervalMs, () =>
      this.#querySlowLog(request),
    );
  }

  /** Adds a row to `heat`, unless that was attempted within `intervalMs`. It requests no key names. */
  async sampleHeat(intervalMs: number): Promise<void> {
    if (!this.#claimHeatSample(intervalMs)) return;
    const stats = await getKeyStats({ ...this.#options, includeNames: false }).catch(toNotice);
    if (typeof stats !== 'string') this.#addHeat(stats);
  }

  get #intervalMs(): number {
    return Math.max(INTERVAL_MS_MIN, this.proxyCount * INTERVAL_MS_PER_PROXY);
  }

  #claimHeatSample(intervalMs: number): boolean {
    const now = this.#clock.monotonicMs();
    if (now - this.#heatQueriedAt < Math.max(intervalMs, HEAT_INTERVAL_MS_MIN)) return false;
    this.#heatQueriedAt = now;
    return true;
  }

  #addHeat({ slotHeat }: KeyStats): void {
    this.heat = addHeatRow(this.heat, this.#clock.now(), slotHeat);
  }

  #isScanDue(now: number): boolean {
    const sinceScanMs = now - (this.#scan?.at ?? -Infinity);
    if (sinceScanMs > EAGER_SCAN_MS) this.#viewOpenedAt = now;
    const isEager = now - this.#viewOpenedAt < EAGER_SCAN_MS;
    return sinceScanMs >= SCAN_INTERVAL_MS || (isEager && isIncomplete(this.#scan?.memory ?? null));
  }

  async #queryKeys(): Promise<KeySample> {
    const at = this.#clock.monotonicMs();
    const scanMs = this.#isScanDue(at) ? SCAN_MS : 0;
    const hasHeat = this.#claimHeatSample(0);
    const stats = await getKeyStats({ ...this.#options, count: KEY_COUNT, scanMs }).catch(toNotice);
    const time = this.#clock.now();
    if (typeof stats === 'string') return { time, stats: null, notices: [stats] };
    if (hasHeat) this.#addHeat(stats);
    if (scanMs > 0) this.#scan = { at, memory: stats.memory };
    const memory = this.#scan?.memory ?? null;
    const notices = describeFailures(stats.failures);
    if (!stats.isSampling) {
      notices.push('Some proxies do not sample keys, because key_samples_per_second is 0.');
    }
    if (isIncomplete(memory)) {
      notices.push(
        'Memory is estimated from a part of the keys. The scan continues while this view is open, and may find bigger keys.',
      );
    }
    return { time, stats: { ...stats, memory }, notices };
  }

  async #querySlowLog(request: ConsoleRequest): Promise<SlowLog> {
    const broker = request.createClient();
    const options = { ...this.#options, broker, count: SLOW_LOG_COUNT };
    let log;
    try {
      log = await getSlowLog(options).catch(toNotice);
    } finally {
      await broker.close();
    }
    const time = this.#clock.now();
    if (typeof log === 'string') return { time, entries: [], notices: [log] };
    const entries = log.entries.map(
      ({ atMs, durationUs, args, proxy, client, clientName, user }) => ({
        time: atMs,
        durationMs: durationUs / 1000,
        args,
        proxy,
        client: clientName === '' ? client || null : `${client} (${clientName})`,
        user: user || null,
      }),
    );
    return { time, entries, notices: describeFailures(log.failures) };
  }
}

function isIncomplete(memory: KeyStats['memory']): boolean {
  return memory !== null && memory.scannedKeys < memory.keyCount;
}

function toNotice(error: unknown): string {
  const failure = describeError(error);
  if (failure === null) throw error;
  return `No data: ${failure.message}.`;
}

function describeFailures(failures: KeyStats['failures']): string[] {
  const [first] = failures;
  if (first === undefined) return [];
  const proxies = failures.map(({ proxy }) => proxy);
  return [`Data from proxy ${nameSome(proxies, 1)} is missing: ${first.reason}.`];
}

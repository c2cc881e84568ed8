import { computeRates, toTraffic } from '@undermoon/admin/internal';
import {
  mergeKeyTraffic,
  parseKeyReport,
  parseProxyReport,
  parseSlowEntries,
  type ProxyReport,
} from '@undermoon/cluster-meta';
import { escapeBytes } from '@undermoon/resp/internal';

import type { History, HistoryRange, KeysView, SlowLog, UpstreamView } from '../api-types.ts';
import { toKeysView } from '../keys-view.ts';
import { Ring, toSeries } from '../ring.ts';
import { advance, sumKnown, toTrafficFields, type Reading } from '../shard-meter.ts';
import { SharedQuery } from '../shared-query.ts';
import { mapRanges, RANGES, TIERS, Track } from '../track.ts';
import { ProxyLink, type ObservedProxy } from './proxy-link.ts';

/** How long a result is reused. It is just below the page's polling interval, so that each poll gets new data. */
const INTERVAL_MS = 900;
/** How often the proxy is queried while no page is open, so that the charts have no gaps. */
const IDLE_INTERVAL_MS = 5000;
const KEY_COUNT = 50;
const SLOW_LOG_COUNT = 200;
const TEXT_BYTES_MAX = 256;

type View = Omit<UpstreamView, 'isAuthenticated'>;

/** Queries one proxy, at a limited rate however many pages are open. */
export class UpstreamCollector {
  readonly getView: () => Promise<View>;
  readonly getKeys: () => Promise<KeysView>;
  readonly getSlowLog: () => Promise<SlowLog>;
  readonly #proxy: ObservedProxy;
  readonly #links: ProxyLink[] = [];
  readonly #rings = mapRanges((range) => new Ring(range));
  readonly #track = new Track();
  readonly #timer: NodeJS.Timeout;
  #report: ProxyReport | null = null;
  #readings = new Map<string, Reading>();

  /** @param isAnonymous Set if the console has no login. It then shows key names only if the proxy shows them to anyone. */
  constructor(proxy: ObservedProxy, isAnonymous: boolean) {
    this.#proxy = proxy;
    this.getView = this.#share((link) => this.#queryView(link));
    this.getKeys = this.#share(queryKeys, isAnonymous);
    this.getSlowLog = this.#share((link) => querySlowLog(link, proxy.url), isAnonymous);
    // A failure leaves a gap in the charts. An open page gets the error from its own request.
    this.#timer = setInterval(() => void this.getView().catch(() => null), IDLE_INTERVAL_MS);
  }

  getHistory(range: HistoryRange): Pick<History, 'stepMs' | 'times' | 'total'> {
    const points = this.#rings[range].listWithGaps();
    const positions = points.map(({ position }) => position);
    return {
      stepMs: TIERS[range].stepMs,
      times: points.map(({ time }) => time),
      total: toSeries(this.#track, range, positions),
    };
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const link of this.#links) link.close();
  }

  /**
   * Lets all pages share the result of a query. Each query has its own connection, so that one that waits for a frozen
   * server does not delay the others.
   */
  #share<T>(query: (link: ProxyLink) => Promise<T>, isAnonymous = false): () => Promise<T> {
    const link = new ProxyLink(this.#proxy, isAnonymous);
    const shared = new SharedQuery<T>();
    this.#links.push(link);
    return () => shared.get(performance.now(), INTERVAL_MS, () => query(link));
  }

  async #queryView(link: ProxyLink): Promise<View> {
    const report = await link.query(['REPORT'], parseProxyReport);
    const rates = computeRates(this.#report, report);
    const traffic = toTraffic([rates?.clients]);
    this.#report = report;
    this.#record(report, toTrafficFields(traffic, false));
    return {
      url: this.#proxy.url,
      hasTraffic: Object.keys(report.requests).length > 0,
      clientCount: report.clientCount,
      traffic,
      commands: (rates?.commands ?? [])
        .filter(([, perSecond]) => perSecond > 0)
        .toSorted(([, a], [, b]) => b - a)
        .map(([name, perSecond]) => ({ name, perSecond })),
      servers: report.servers.map(({ address, state, usage }) => ({
        address,
        isUp: state === 'ok',
        version: usage && `${usage.engine} ${usage.version}`,
        opsPerSecond: rates?.servers.get(address)?.requests ?? null,
        keys: usage?.keyCount ?? null,
        memoryBytes: usage?.usedBytes ?? null,
        maxMemoryBytes: usage?.maxBytes || null,
      })),
    };
  }

  #record(
    { servers, clientCount }: ProxyReport,
    traffic: ReturnType<typeof toTrafficFields>,
  ): void {
    const previous = this.#readings;
    this.#readings = new Map();
    for (const { address, usage, runId } of servers)
      if (usage !== null) this.#readings.set(address, advance(previous.get(address), usage, runId));
    // Report totals only if every server has a reading. A partial total would look like data loss.
    const readings = this.#readings.size === servers.length ? [...this.#readings.values()] : [];
    const sample = {
      ...traffic,
      connections: clientCount,
      memory: sumKnown(readings.map(({ usage }) => usage.usedBytes)),
      hits: sumKnown(readings.map(({ rates }) => rates?.hits)),
      misses: sumKnown(readings.map(({ rates }) => rates?.misses)),
      evictions: null,
      lag: null,
      proxyCpu: null,
      serverCpu: null,
    };
    for (const range of RANGES) {
      const ring = this.#rings[range];
      if (ring.advance(Date.now())) this.#track.startPoint(range, ring.head);
      this.#track.add(range, ring.head, sample);
    }
  }
}

async function queryKeys(link: ProxyLink): Promise<KeysView> {
  const report = await link.query(['KEYSTATS'], parseKeyReport);
  const stats = { ...mergeKeyTraffic([report], KEY_COUNT), memory: null };
  const notices = report.isSampling
    ? []
    : ['The proxy does not sample keys, because key_samples_per_second is 0.'];
  return toKeysView({ time: Date.now(), stats, notices }, []);
}

async function querySlowLog(link: ProxyLink, proxy: string): Promise<SlowLog> {
  const log = await link.query(['SLOWLOG', 'ENTRIES', `${SLOW_LOG_COUNT}`], parseSlowEntries);
  const entries = log.map(
    ({ second, durationUs, redactedArgs = [], client, clientName, user }) => ({
      time: 1000 * second,
      durationMs: durationUs / 1000,
      args: redactedArgs.map(escapeText),
      proxy,
      client: escapeText(clientName === '' ? client : `${client} (${clientName})`) || null,
      user: escapeText(user) || null,
    }),
  );
  return { time: Date.now(), entries, notices: [] };
}

function escapeText(text: string): string {
  return escapeBytes(Buffer.from(text.slice(0, TEXT_BYTES_MAX), 'latin1'));
}

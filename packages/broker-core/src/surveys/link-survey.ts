import type { ClockOffset, ControlMember, LinkFindings, StoredProxy } from '@undermoon/broker-api';
import { LINK_SOURCES_MAX } from '@undermoon/broker-api/internal';
import { LinkReporter } from '@undermoon/broker-api/internal/http';
import {
  LINKS_MAX,
  LinkTracker,
  parseNodeAddress,
  toLinkTarget,
  type BrokenLink,
  type LinkReport,
  type LinkSource,
  type LinkTarget,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getOrCreate, groupBy, getAlignedDelayMs, sleep, withDeadline } from '@undermoon/runtime';
import { REPORTERS_MAX } from '../core/state/failure-reports.ts';
import {
  describeLinkNeeds,
  findImpairedServers,
  findWrongClocks,
  mayCooperate,
  planLinks,
} from '../core/state/link-plan.ts';
import type { StoreState } from '../core/state/model.ts';
import type { ResolvedBrokerOptions } from '../options.ts';
import { isShared } from '../persistence/meta-storage.ts';
import type { ProxyLinks } from '../proxies/check-links.ts';

/** Broken links are checked again this often. */
const TICK_MS = 1000;
const CHECKS_PER_TICK_MAX = 8;
/** The time between the checks of a proxy. With many proxies, it is `INTERVAL_MS_PER_PROXY` for each. */
const INTERVAL_MS = 30_000;
const INTERVAL_MS_PER_PROXY = 500;
/** The interval once a proxy needs other links, and that of a follower, whose checks are only a connection. */
const SHORT_INTERVAL_MS = 5000;
const SAMPLE_SIZE = 3;
/** The limits of a check on request. Any reader can ask for one, and each link may cost a TLS handshake. */
const REFRESH = { proxiesMax: 32, sampleSize: 8, waitMs: 3000, gapMsPerLink: 50 };
const CHECK_WAIT_MS = 4000;
const REPORT_TTL_MS = 15_000;

/** What is known about one proxy. Times are monotonic. */
interface Source {
  readonly tracker: LinkTracker;
  /** The offsets of the proxy and its servers from this broker's clock. */
  readonly clocks: Map<string, ClockOffset>;
  /** Its servers whose disk is full. */
  readonly fullDisks: Set<string>;
  standaloneAddress: string | null;
  isReachable: boolean;
  round: number;
  /** The `describeLinkNeeds` of its last complete check, and the last epoch that is known to have the same. */
  needs: string;
  epoch: number;
  /** When its last complete check started, and its last check of any kind. */
  checkedAt: number;
  triedAt: number;
  /** The number of links in its last complete check. */
  linkCount: number;
  checking: Promise<void> | null;
  isRetrying: boolean;
}

/** What a proxy has revealed about itself in a check on request. */
interface CheckingProxy {
  readonly name: string;
  readonly clockOffsetMs: number;
  readonly standaloneAddress: string | null;
}

interface LinkSurveyOptions extends ResolvedBrokerOptions {
  readonly getState: () => StoreState;
  readonly isLeader: () => boolean;
  /** True while masters are being moved. The routine checks then wait, because they would prolong the pauses. */
  readonly isSwitching?: () => boolean;
  readonly getMembers: () => readonly ControlMember[];
  /** Returns the name of this broker as a member. */
  readonly getName: () => string;
}

/**
 * Finds broken links and wrong clocks. The leader has the proxies check theirs, and collects the reports of coordinators
 * and followers. Every broker checks its own links. Nothing is persisted, so a new leader starts again.
 */
export class LinkSurvey {
  readonly #options: LinkSurveyOptions;
  readonly #own: LinkReporter;
  readonly #sources = new Map<NodeAddress, Source>();
  readonly #reports = new Map<string, { report: LinkReport; clockOffsetMs: number; at: number }>();
  readonly #stopping = new AbortController();
  #owners = { proxies: new Map() as StoreState['proxies'], of: new Map<string, StoredProxy>() };
  #brokers: readonly string[] = [];
  #wasLeader = false;
  readonly #createdAt: number;
  #isRunning = false;

  constructor(options: LinkSurveyOptions) {
    this.#options = options;
    const { clock, token, tls, isLeader, storage } = options;
    this.#createdAt = clock.monotonicMs();
    const getSource = () => ({
      ...this.#self,
      upgradeReason: isShared(storage) ? storage.upgradeReason : undefined,
    });
    const listBrokers = (): readonly string[] => this.#brokers;
    this.#own = new LinkReporter({
      clock,
      client: { token, tls },
      getSource,
      listBrokers,
      isLeader,
    });
  }

  get #self(): LinkSource {
    return { kind: 'broker', name: this.#options.getName() };
  }

  /** Runs until `stop`. Without it, only `check` does anything. */
  async run(): Promise<void> {
    const { signal } = this.#stopping;
    this.#isRunning = true;
    void this.#own.run();
    void this.#watchStorage();
    while (!signal.aborted) {
      this.#tick();
      await sleep(
        this.#options.clock,
        getAlignedDelayMs(this.#options.clock.now(), TICK_MS),
        signal,
      );
    }
  }

  stop(): void {
    this.#isRunning = false;
    this.#stopping.abort();
    this.#own.stop();
  }

  /** Stores the report of a coordinator or a follower. */
  add(report: LinkReport, clockOffsetMs: number): void {
    const key = `${report.kind} ${report.name}`;
    this.#reports.delete(key);
    this.#reports.set(key, { report, clockOffsetMs, at: this.#options.clock.monotonicMs() });
    const [oldest = key] = this.#reports.keys();
    if (this.#reports.size > REPORTERS_MAX) this.#reports.delete(oldest);
  }

  /**
   * Checks the pods that the operator has recorded, because it may have failed with them. A coordinator must have sent a
   * current report, and a broker must be ready, and reachable for one of those.
   */
  checkRecorded(recorded: readonly ControlMember[]): readonly ControlMember[] {
    const since = this.#options.clock.monotonicMs() - REPORT_TTL_MS;
    if (this.#createdAt > since) return recorded;
    const reports = [...this.#reports.values()].flatMap(({ report, at }) =>
      at > since ? report : [],
    );
    const isUp = ({ kind, name, isUp: isReady }: ControlMember): boolean => {
      if (kind === 'coordinator') return reports.some((report) => report.name === name);
      const isBroken = ({ address }: BrokenLink): boolean => address.startsWith(`${name}.`);
      return (
        isReady && (reports.length === 0 || reports.some(({ links }) => !links.some(isBroken)))
      );
    };
    return recorded.map((member) => ({ ...member, isUp: isUp(member) }));
  }

  /** Returns the current report of a coordinator, or an empty one. */
  getCoordinatorReport(name: string): LinkReport {
    const { report, at = -Infinity } = this.#reports.get(`coordinator ${name}`) ?? {};
    const isCurrent = at > this.#options.clock.monotonicMs() - REPORT_TTL_MS;
    return report && isCurrent ? report : { kind: 'coordinator', name, links: [] };
  }

  /** Has the proxies check their links now, or in a large installation those that are next. Waits at most three seconds. */
  async refresh(): Promise<void> {
    const { clock, isLeader } = this.#options;
    if (!this.#isRunning || !isLeader()) return;
    const checks = this.#listSources()
      .filter(([, { isReachable }]) => isReachable)
      .toSorted(([, a], [, b]) => compareTimes(a.checkedAt, b.checkedAt))
      .slice(0, REFRESH.proxiesMax)
      .map(([proxy, source]) =>
        clock.monotonicMs() - source.checkedAt <
        Math.max(TICK_MS, source.linkCount * REFRESH.gapMsPerLink)
          ? source.checking
          : this.#checkAll(proxy, source, REFRESH.sampleSize),
      );
    await this.#waitFor(checks, REFRESH.waitMs);
  }

  /** Returns the broken links, the wrong clocks and the full disks, or `undefined` if there are none. */
  getFindings(): LinkFindings | undefined {
    const since = this.#options.clock.monotonicMs() - REPORT_TTL_MS;
    const received = [...this.#reports.values()].filter(({ at }) => at > since);
    const reports = [
      { ...this.#self, links: this.#own.list() },
      ...received.map(({ report }) => report),
      ...[...this.#sources].map(([name, { tracker }]): LinkReport => {
        const links = tracker.list().filter((link) => this.#isNeeded(name, link));
        return { kind: 'proxy', name, links };
      }),
    ].filter(({ links, upgradeReason }) => links.length > 0 || upgradeReason !== undefined);
    const offsets = new Map<string, ClockOffset>();
    for (const { kind, name, isUp } of this.#options.getMembers())
      if (isUp && kind !== 'etcd') offsets.set(`${kind} ${name}`, { kind, name, offsetMs: 0 });
    for (const {
      report: { kind, name },
      clockOffsetMs: offsetMs,
    } of received)
      offsets.set(`${kind} ${name}`, { kind, name, offsetMs });
    const measured = [...this.#sources.values()].flatMap(({ clocks }) => [...clocks.values()]);
    const clocks = findWrongClocks([...offsets.values(), ...measured]);
    const fullDisks = [...this.#sources.values()].flatMap((source) => [...source.fullDisks]);
    if (reports.length + clocks.length + fullDisks.length === 0) return undefined;
    return { reports, clocks, ...(fullDisks.length > 0 && { fullDisks }) };
  }

  /** Lists the Redis servers that a placement should avoid. */
  listImpairedServers(): NodeAddress[] {
    const findings = this.getFindings();
    const { failures, failedProxies } = this.#options.getState();
    // A link to a proxy that is down says nothing about its source.
    const findOwner = (name: string): StoredProxy | undefined => {
      const owner = this.#findOwner(name);
      const isDown =
        owner && (failures.has(owner.proxyAddress) || failedProxies.has(owner.proxyAddress));
      return isDown ? undefined : owner;
    };
    return findings ? findImpairedServers(findings, findOwner) : [];
  }

  /** Implements the route `checkLinks`. */
  async check(
    targets: readonly LinkTarget[],
    sources: readonly NodeAddress[] | null,
  ): Promise<{ reports: LinkReport[]; proxies: CheckingProxy[] }> {
    const { clock, proxyGateway, getState } = this.#options;
    const { proxies, failedProxies } = getState();
    const candidates = [...proxies.values()].filter(
      ({ proxyAddress }) =>
        !failedProxies.has(proxyAddress) && targets.every(({ name }) => name !== proxyAddress),
    );
    const chosen =
      sources ??
      [...groupBy(candidates, ({ host }) => host).values()]
        .slice(0, LINK_SOURCES_MAX)
        .map(([{ proxyAddress }]) => proxyAddress);
    const own: BrokenLink[] = [];
    const reports: LinkReport[] = [];
    const checking: CheckingProxy[] = [];
    const ownChecks = targets.map(async (target) => {
      const proxy = target.port === 'control' ? parseNodeAddress(target.name) : null;
      const error = proxy && (await proxyGateway.checkLinks(proxy, [], clock)).error;
      if (error) own.push({ ...target, error, failingForMs: 0 });
    });
    const proxyChecks = chosen.map(async (name) => {
      const { check } = await proxyGateway.checkLinks(name, targets, clock);
      const links = (check?.results ?? []).flatMap(({ error, ...target }) =>
        error === null ? [] : { ...target, error, failingForMs: 0 },
      );
      reports.push({ kind: 'proxy', name, links });
      if (check === undefined) return;
      const { clockOffsetMs, standaloneAddress } = check;
      checking.push({ name, clockOffsetMs, standaloneAddress });
    });
    await this.#waitFor([...ownChecks, ...proxyChecks], CHECK_WAIT_MS);
    const all = [{ ...this.#self, links: own }, ...reports];
    return { reports: all.filter(({ links }) => links.length > 0), proxies: checking };
  }

  /** Checks whether the target of a link may simply be down: this broker or the server's own proxy cannot reach it. */
  isTargetDown({ port, name }: LinkTarget): boolean {
    if (port === 'broker' || port === 'etcd')
      return !this.#options
        .getMembers()
        .some((member) => member.isUp && name.endsWith(member.name));
    const owner = this.#findOwner(name);
    const source = owner && this.#sources.get(owner.proxyAddress);
    if (source === undefined) return false;
    return !source.isReachable || (port === 'redis' && source.tracker.has({ port, name }));
  }

  #tick(): void {
    const { clock, getState, isLeader } = this.#options;
    const state = getState();
    const { proxies, globalEpoch } = state;
    const now = clock.monotonicMs();
    if (isLeader() !== this.#wasLeader) this.#sources.clear();
    this.#wasLeader = isLeader();
    for (const proxy of this.#sources.keys()) if (!proxies.has(proxy)) this.#sources.delete(proxy);
    this.#own.tracker.retain(({ port, name }) => port !== 'control' || !!this.#findOwner(name));
    const intervalMs = Math.max(
      isLeader() ? INTERVAL_MS : SHORT_INTERVAL_MS,
      proxies.size * INTERVAL_MS_PER_PROXY,
    );
    const queue = this.#listSources().toSorted(([, a], [, b]) =>
      compareTimes(a.triedAt, b.triedAt),
    );
    let budget = CHECKS_PER_TICK_MAX;
    for (const [proxy, source] of queue) {
      if (budget === 0) return;
      if (source.checking !== null || source.isRetrying) continue;
      source.tracker.retain((link) => this.#isNeeded(proxy.proxyAddress, link));
      if (source.epoch !== globalEpoch && source.needs === describeLinkNeeds(state, proxy))
        source.epoch = globalEpoch;
      const isChanged = source.epoch !== globalEpoch && isLeader();
      const isDue = now - source.checkedAt >= (isChanged ? SHORT_INTERVAL_MS : intervalMs);
      if (isDue && source.isReachable && this.#options.isSwitching?.() !== true)
        void this.#checkAll(proxy, source, SAMPLE_SIZE);
      else if (!source.isReachable || source.tracker.list().length > 0)
        void this.#retry(proxy, source);
      else continue;
      budget--;
    }
  }

  #listSources(): (readonly [StoredProxy, Source])[] {
    return [...this.#options.getState().proxies.values()].map((proxy) => [
      proxy,
      getOrCreate(this.#sources, proxy.proxyAddress, createSource),
    ]);
  }

  /** Checks the planned links, except for those that have timed out and would delay the result. `#retry` checks them. */
  #checkAll(proxy: StoredProxy, source: Source, sampleSize: number): Promise<void> {
    const { clock, getState, isLeader } = this.#options;
    const state = getState();
    const getStandaloneAddress = (peer: NodeAddress): string | null =>
      this.#sources.get(peer)?.standaloneAddress ?? null;
    const options = { round: source.round++, sampleSize, getStandaloneAddress };
    const slow = source.tracker
      .list()
      .filter(({ error }) => ['timeout', 'unreachable'].includes(error.kind));
    const targets = (isLeader() ? planLinks(state, proxy, options) : []).filter(
      (target) =>
        !slow.some(({ address }) => address === target.address) &&
        this.#isNeeded(proxy.proxyAddress, target),
    );
    source.checkedAt = clock.monotonicMs();
    source.linkCount = targets.length;
    source.needs = describeLinkNeeds(state, proxy);
    source.epoch = state.globalEpoch;
    const checking = this.#send(proxy, source, targets).finally(() => {
      if (source.checking === checking) source.checking = null;
    });
    source.checking = checking;
    return checking;
  }

  async #retry(proxy: StoredProxy, source: Source): Promise<void> {
    source.isRetrying = true;
    await this.#send(proxy, source, source.tracker.list());
    source.isRetrying = false;
  }

  async #send(proxy: StoredProxy, source: Source, targets: readonly LinkTarget[]): Promise<void> {
    const { clock, proxyGateway } = this.#options;
    const { proxyAddress: name } = proxy;
    const startedAt = clock.monotonicMs();
    source.triedAt = startedAt;
    const links = await proxyGateway.checkLinks(name, targets.slice(0, LINKS_MAX), clock);
    const endedAt = clock.monotonicMs();
    this.#own.tracker.record(toLinkTarget('control', name), links.error, startedAt, endedAt);
    // A proxy that is back gets a complete check at once.
    if (links.error !== null) source.checkedAt = -Infinity;
    updateSource(source, proxy, links, [startedAt, endedAt]);
  }

  /** Checks whether a link is worth reporting: its ends could be in one cluster, and its target is not down. */
  #isNeeded(source: NodeAddress, target: LinkTarget): boolean {
    const [from, to] = [this.#findOwner(source), this.#findOwner(target.name)];
    if (from === undefined || to === undefined) return false;
    return from === to || (mayCooperate(from, to) && !this.isTargetDown(target));
  }

  /** Returns the proxy that has this address, or a Redis server with it. */
  #findOwner(address: string): StoredProxy | undefined {
    const { proxies } = this.#options.getState();
    if (this.#owners.proxies !== proxies) {
      const entries = [...proxies.values()].flatMap((proxy) =>
        [proxy.proxyAddress, ...proxy.nodeAddresses].map((each) => [each, proxy] as const),
      );
      this.#owners = { proxies, of: new Map(entries) };
    }
    return this.#owners.of.get(address);
  }

  /** Finds the other brokers, and the etcd members that this one cannot connect to. */
  async #watchStorage(): Promise<void> {
    const { storage, clock, logger, getName } = this.#options;
    const { signal } = this.#stopping;
    if (!isShared(storage) || storage.members === undefined) return;
    const { members } = storage;
    const { tracker } = this.#own;
    const error = { kind: 'unreachable', message: 'no response on a new connection' } as const;
    while (!signal.aborted) {
      let pauseMs = SHORT_INTERVAL_MS;
      try {
        const found = await members.survey({ reconnects: true });
        const others = found.filter((each) => each.kind === 'broker' && each.name !== getName());
        this.#brokers = others.flatMap(({ name, isUp }) => (isUp ? name : []));
        const cutOff = found.filter(({ kind, isUp }) => kind === 'etcd' && !isUp);
        tracker.retain(
          (link) => link.port !== 'etcd' || cutOff.some(({ name }) => name === link.name),
        );
        // One survey can take seconds on a busy machine, so a link is reported only after a second one.
        const now = clock.monotonicMs();
        for (const { name, host, address = host } of cutOff)
          tracker.record({ port: 'etcd', name, address }, error, now, now);
        if (cutOff.length > 0) pauseMs /= 2;
      } catch (cause) {
        // This needs no report: a broker that reaches no storage loses its lease, and counts as down.
        logger.debug({ error: cause }, 'failed to check the links to the storage');
      }
      await sleep(clock, pauseMs, signal);
    }
  }

  async #waitFor(checks: readonly (Promise<void> | null)[], limitMs: number): Promise<void> {
    const all = Promise.all(checks.filter((check) => check !== null));
    await withDeadline(this.#options.clock, limitMs, all, () => null);
  }
}

function createSource(): Source {
  return {
    tracker: new LinkTracker(),
    clocks: new Map(),
    fullDisks: new Set(),
    standaloneAddress: null,
    isReachable: true,
    round: 0,
    needs: '',
    epoch: 0,
    checkedAt: -Infinity,
    triedAt: -Infinity,
    linkCount: 0,
    checking: null,
    isRetrying: false,
  };
}

function updateSource(
  source: Source,
  { proxyAddress }: StoredProxy,
  { error, check }: ProxyLinks,
  [startedAt, endedAt]: readonly [number, number],
): void {
  source.isReachable = error === null;
  source.standaloneAddress = check?.standaloneAddress ?? null;
  if (check === undefined) {
    source.clocks.clear();
    source.fullDisks.clear();
    source.tracker.retain(() => false);
    return;
  }
  const offsetMs = check.clockOffsetMs;
  source.clocks.set(proxyAddress, { kind: 'proxy', name: proxyAddress, offsetMs });
  for (const result of check.results) {
    const { name, clockOffsetMs } = result;
    source.tracker.record(result, result.error, startedAt, endedAt);
    if (result.isDiskFull === true) source.fullDisks.add(name);
    else if (result.isDiskFull === false) source.fullDisks.delete(name);
    if (clockOffsetMs !== undefined)
      source.clocks.set(name, { kind: 'redis', name, offsetMs: offsetMs + clockOffsetMs });
    else if (result.port === 'redis') source.clocks.delete(name);
  }
}

// Subtracting two infinite times would give NaN.
function compareTimes(a: number, b: number): number {
  return Number(a > b) - Number(a < b);
}

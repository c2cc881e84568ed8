import type { NodeAddress } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import { buildSnapshot } from '../status/collect/build-snapshot.ts';
import { findClientFailures } from '../status/judge/client-traffic.ts';
import { describeUnreachableBroker } from '../status/judge/control-plane.ts';
import type { Assignment, Failures, Layout } from '../status/collect/metadata.ts';
import { NO_REPLY, type Observation } from '../status/collect/observe.ts';
import { getProblemKind } from '../status/problem-codes.ts';
import { addFixes, sortBySeverity, type Problem } from '../status/problem.ts';
import { findProblems } from '../status/judge/problems.ts';
import {
  getRunningMigrations,
  type Deployment,
  type RunningMigration,
  type Snapshot,
} from '../status/snapshot.ts';
import { computeRates, type ProxyRates } from '../status/collect/rates.ts';
import {
  LOCAL_VANTAGE,
  ServiceTracker,
  type ProbeTarget,
} from '../status/judge/service-tracker.ts';
import { getShape } from '../status/judge/shards.ts';
import { summarizeCluster } from '../status/describe/summarize.ts';
import type { MigrationView, MonitorView } from '../status/view.ts';
import { getInstructions } from '../status/describe/installation.ts';
import { isRunning } from '../status/judge/service.ts';
import { withoutStartupFailures } from '../status/judge/planned-work.ts';
import { advanceKeyTotal, type KeyTotal } from './key-total.ts';

/** The number of proxies that are polled per interval. */
const POLL_BUDGET = 100;

/** A proxy that had a problem is polled this many times as often as the others, within the budget. */
const SUSPECT_WEIGHT = 10;

/** For this long after a role change, the problems that it passes through have the severity `info`. */
const ROLE_CHANGE_MS = 3000;

/** While all is well, a proxy's ports for clients are probed this often, with updates every second and otherwise. */
const PROBE_INTERVAL_MS = { watched: 3000, idle: 10_000 };
/** With TLS, each connection costs milliseconds, so the interval grows with the installation. */
const PROBE_MS_PER_PROXY = 200;

interface ProxyState {
  assignment: Assignment;
  /** It has not been polled since it was registered, or since its cluster or its roles changed. */
  isOutdated: boolean;
  /** The time of the first view since its roles last changed, or `null` until then. */
  rolesChangedAt: number | null;
  isPolling: boolean;
  /** The round in which it was last polled, and its desired epoch at that time. */
  round: number;
  epochAtPoll: number;
  /** The desired epoch at the poll before that. Coordinators have had time to deliver this one. */
  expectedEpoch: number;
  observation: Observation;
  rates: ProxyRates | null;
}

interface Progress {
  readonly time: number;
  readonly done: number;
}

/** Decides which proxies to poll, and turns the results into views. It does no I/O and has no clock. */
export class MonitorState {
  /** Why the last request to the broker failed, or `null`. */
  brokerError: string | null = null;
  deployment: Deployment | undefined;
  readonly service: ServiceTracker;
  /** Since the last view, a poll has found that a proxy has a problem, or that it has recovered. */
  hasHealthChanged = false;
  #metadata: { readonly layout: Layout; readonly failures: Failures } | null = null;
  #isBrokerBehind = false;
  #proxies = new Map<NodeAddress, ProxyState>();
  #round = 0;
  /** The progress of each migration when it was first seen. */
  #baselines = new Map<string, Progress>();
  /** By cluster. */
  #keyTotals = new Map<string, KeyTotal>();

  constructor(vantage: string = LOCAL_VANTAGE) {
    this.service = new ServiceTracker(vantage);
  }

  /** The highest epoch that a proxy has reported. */
  get observedEpoch(): number {
    return Math.max(0, ...[...this.#proxies.values()].map((each) => each.observation.epoch ?? 0));
  }

  /** The number of intervals that it takes to poll every proxy. */
  get roundsPerCycle(): number {
    return Math.max(1, Math.ceil(this.#proxies.size / POLL_BUDGET));
  }

  /** There are proxies, and none of them has replied to its last poll. */
  get hasNoReplies(): boolean {
    const all = [...this.#proxies.values()];
    return all.length > 0 && !all.some(({ observation }) => isRunning(observation));
  }

  /** Checks whether a newer layout has the same proxies in the same roles, and no proxy is ahead of it. */
  agreesWith({ epoch, proxies }: Layout): boolean {
    if (this.observedEpoch > epoch || proxies.length !== this.#proxies.size) return false;
    return proxies.every((next) => {
      const known = this.#proxies.get(next.address)?.assignment;
      return known !== undefined && describeRoles(known) === describeRoles(next);
    });
  }

  /** Requires a new poll of every proxy. */
  expireAll(): void {
    for (const proxy of this.#proxies.values()) proxy.isOutdated = true;
  }

  /** Requires a new poll of a proxy that has disconnected. Returns false if a poll has noticed that, or is about to. */
  expire(address: NodeAddress): boolean {
    const proxy = this.#proxies.get(address);
    if (proxy === undefined || proxy.isPolling || proxy.observation.epoch === null) return false;
    proxy.isOutdated = true;
    return true;
  }

  /** Returns the outcome of a proxy's last poll. */
  getObservation(address: NodeAddress): Observation {
    return this.#proxies.get(address)?.observation ?? NO_REPLY;
  }

  /** Adds to the outcome of a proxy's last poll. */
  amendPoll(
    address: NodeAddress,
    change: { observation: Observation } | { rates: ProxyRates | null },
  ): void {
    const proxy = this.#proxies.get(address);
    if (proxy !== undefined) Object.assign(proxy, change);
  }

  /** Checks whether a proxy is registered. */
  has(address: NodeAddress): boolean {
    return this.#proxies.has(address);
  }

  /** @param observedEpoch Its value before the metadata was requested. A later one may be due to a concurrent change. */
  setMetadata(layout: Layout, failures: Failures, observedEpoch: number): void {
    const isSameLayout = layout === this.#metadata?.layout;
    this.#metadata = { layout, failures };
    this.#isBrokerBehind = observedEpoch > layout.epoch;
    this.brokerError = null;
    if (isSameLayout) return;
    this.#proxies = new Map(
      layout.proxies.map((next) => [next.address, assign(this.#proxies.get(next.address), next)]),
    );
  }

  /** Replaces the members and links of the last metadata with newer ones. */
  setControlPlane(controlPlane: Failures['controlPlane']): void {
    this.#metadata &&= {
      ...this.#metadata,
      failures: { ...this.#metadata.failures, controlPlane },
    };
  }

  /** Starts polls of up to `POLL_BUDGET` proxies without which a view would show problems that do not exist. */
  startRequiredPolls(): NodeAddress[] {
    const outdated = [...this.#proxies.values()].filter((each) => each.isOutdated);
    return this.#startPolls(outdated);
  }

  /** Starts the polls of one interval. Polls in flight are not repeated. */
  startRound(): NodeAddress[] {
    const round = ++this.#round;
    const ranked = [...this.#proxies.values()]
      .filter((proxy) => !proxy.isOutdated)
      .map((proxy) => ({
        proxy,
        urgency: (round - proxy.round) * (isSuspect(proxy) ? SUSPECT_WEIGHT : 1),
      }))
      .toSorted((a, b) => b.urgency - a.urgency);
    return this.#startPolls(ranked.map(({ proxy }) => proxy));
  }

  /** Lists the proxies whose ports for clients should be probed, the most overdue first. */
  listDueProbes(time: number, intervalMs: number): ProbeTarget[] {
    const baseMs = PROBE_INTERVAL_MS[intervalMs <= 1000 ? 'watched' : 'idle'];
    const maxAgeMs = Math.max(baseMs, PROBE_MS_PER_PROXY * this.#proxies.size);
    return this.service.listDue(time, maxAgeMs, (address) => {
      const proxy = this.#proxies.get(address);
      return proxy !== undefined && isSuspect(proxy);
    });
  }

  /** Records the outcome of a poll. */
  finishPoll(address: NodeAddress, observation: Observation): void {
    const proxy = this.#proxies.get(address);
    if (proxy === undefined) return;
    const wasSuspect = isSuspect(proxy);
    proxy.rates = computeRates(proxy.observation.report, observation.report);
    proxy.observation = observation;
    proxy.isPolling = false;
    this.hasHealthChanged ||= isSuspect(proxy) !== wasSuspect;
  }

  /** Returns `null` until a request to the broker has succeeded or failed. `time` is in Unix milliseconds. */
  createView(time: number, intervalMs: number, usesProbes = true): MonitorView | null {
    const { brokerError } = this;
    this.hasHealthChanged = false;
    const observed = this.createSnapshot(time, usesProbes);
    if (observed === null && brokerError === null) return null;
    const problems = this.#findProblems(observed);
    const snapshot = observed && withoutStartupFailures(observed, problems);
    const baselines = new Map<string, Progress>();
    const keyTotals = new Map<string, KeyTotal>();
    const members = groupBy(snapshot?.proxies ?? [], ({ cluster }) => cluster);
    const clusters = snapshot?.clusters.map((name) => {
      const proxies = members.get(name) ?? [];
      const migrations = getRunningMigrations({ ...snapshot, proxies }, name).map((migration) =>
        this.#estimate(migration, time, baselines),
      );
      const summary = summarizeCluster(
        name,
        getShape(snapshot, name),
        proxies,
        (proxy) => this.#proxies.get(proxy)?.rates,
        snapshot.service,
      );
      const total = advanceKeyTotal(this.#keyTotals.get(name), summary.keyCount, proxies, time);
      keyTotals.set(name, total);
      return { ...summary, keyCount: total.count, migrations };
    });
    this.#baselines = baselines;
    this.#keyTotals = keyTotals;
    return {
      time,
      brokerError,
      pollIntervalMs: intervalMs * this.roundsPerCycle,
      snapshot,
      problems,
      clusters: clusters ?? [],
    };
  }

  #findProblems(snapshot: Snapshot | null): Problem[] {
    const { brokerError } = this;
    if (snapshot === null)
      return addFixes([describeUnreachableBroker(brokerError ?? '')], getInstructions({}));
    const changing = new Set<string>();
    for (const proxy of this.#proxies.values()) {
      proxy.rolesChangedAt ??= snapshot.time;
      if (snapshot.time - proxy.rolesChangedAt >= ROLE_CHANGE_MS) continue;
      for (const { address } of [proxy.assignment, ...proxy.assignment.nodes])
        changing.add(address);
    }
    const adjust = (problem: Problem): Problem =>
      getProblemKind(problem.code).occursInRoleChange && changing.has(problem.subject)
        ? { ...problem, severity: 'info', isProgress: true }
        : problem;
    return sortBySeverity(findProblems(snapshot, brokerError).map(adjust));
  }

  #startPolls(candidates: readonly ProxyState[]): NodeAddress[] {
    const chosen = candidates.filter(({ isPolling }) => !isPolling).slice(0, POLL_BUDGET);
    for (const proxy of chosen) {
      const { desiredEpoch } = proxy.assignment;
      proxy.expectedEpoch = proxy.isOutdated ? desiredEpoch : proxy.epochAtPoll;
      proxy.epochAtPoll = desiredEpoch;
      proxy.round = this.#round;
      proxy.isOutdated = false;
      proxy.isPolling = true;
    }
    return chosen.map(({ assignment }) => assignment.address);
  }

  /** Returns `null` until the metadata has been read. Only with `usesProbes` does it judge what clients can do. */
  createSnapshot(time: number, usesProbes: boolean): Snapshot | null {
    if (this.#metadata === null) return null;
    const { layout, failures } = this.#metadata;
    const states = [...this.#proxies.values()];
    const snapshot = buildSnapshot({
      time,
      layout: {
        ...layout,
        epoch: this.#isBrokerBehind ? layout.epoch : Math.max(layout.epoch, this.observedEpoch),
        proxies: states.map((each) => ({ ...each.assignment, desiredEpoch: each.expectedEpoch })),
      },
      failures,
      proxies: new Map(states.map((each) => [each.assignment.address, each.observation])),
      isReplicaPortUp: (proxy) => (usesProbes ? this.service.isReplicaPortUp(proxy) : null),
    });
    if (!usesProbes) return snapshot;
    const service = this.service.evaluate(snapshot.proxies, time, findClientFailures);
    return { ...snapshot, service, deployment: this.deployment };
  }

  /** Extrapolates the average speed since the migration was first seen, resumed or restarted. */
  #estimate(
    migration: RunningMigration,
    time: number,
    baselines: Map<string, Progress>,
  ): MigrationView {
    const { from, to, slots, progress } = migration;
    if (progress === null || progress.state === 'paused')
      return { ...migration, secondsLeft: null };
    const { done } = progress;
    const key = `${from} ${to} ${slots}`;
    const earlier = this.#baselines.get(key);
    const first = earlier !== undefined && earlier.done <= done ? earlier : { time, done };
    baselines.set(key, first);
    const seconds = (time - first.time) / 1000;
    const secondsLeft = done > first.done ? ((1 - done) * seconds) / (done - first.done) : null;
    return { ...migration, secondsLeft };
  }
}

function assign(proxy: ProxyState | undefined, assignment: Assignment): ProxyState {
  if (proxy === undefined) {
    return {
      assignment,
      isOutdated: true,
      rolesChangedAt: -Infinity,
      isPolling: false,
      round: 0,
      epochAtPoll: assignment.desiredEpoch,
      expectedEpoch: assignment.desiredEpoch,
      observation: NO_REPLY,
      rates: null,
    };
  }
  const { assignment: previous } = proxy;
  if (previous !== assignment && describeRoles(previous) !== describeRoles(assignment)) {
    proxy.rolesChangedAt = null;
    // Waiting for a proxy that is known to be down would only delay the news of its failover.
    proxy.isOutdated ||= proxy.observation.epoch !== null;
  }
  proxy.assignment = assignment;
  return proxy;
}

function describeRoles({ cluster, isStandby, nodes }: Assignment): string {
  const roles = nodes.flatMap(({ role, peers }) => [role, peers[0]?.nodeAddress]);
  return [cluster, isStandby, ...roles].join(' ');
}

function isSuspect({ assignment, observation, expectedEpoch }: ProxyState): boolean {
  if (assignment.cluster === null) return false;
  const { epoch, servers } = observation;
  if (epoch === null || epoch < expectedEpoch) return true;
  return [...servers.values()].some(
    (server) => server !== null && (server.state !== 'ok' || server.mode === 'waiting'),
  );
}

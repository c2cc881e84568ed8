// Checks that live proxies accept new clients. Heartbeats cannot show that: they use another port, and a connection that
// stays open. This coordinator only reports broken links, and says whether it blames the proxy; the broker decides what
// moves. It blames a proxy if
//
// - it has failed several checks in a row, for the failure timeout, although it replies to heartbeats, and
// - at least half of the proxies have passed a check since. Otherwise the cause may be a firewall that admits only
//   applications. A proxy that has never passed needs more than half, because such a firewall admits its own host too.

import {
  type BrokenLink,
  describeFileShortage,
  getAddressPort,
  type Heartbeat,
  type LinkError,
  type NodeAddress,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { DetectorState } from './detector.ts';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent, Moment } from './event.ts';
import type { PortFailure } from './port-failure.ts';
import { drawAt, dueJobs, type Job, jittered, newJob, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

interface Outage extends PortFailure {
  readonly since: number;
  readonly lastAt: number;
  readonly count: number;
  readonly isBlamed: boolean;
}

interface ClientCheck extends Job {
  /** The ports that have worked. Any other standalone port may be on an interface that coordinators cannot reach. */
  readonly proven: readonly NodeAddress[];
  /** When the last check that passed was started. */
  readonly passedAt: number;
  readonly outage: Outage | null;
}

export interface ClientPortState {
  readonly checks: ReadonlyMap<NodeAddress, ClientCheck>;
  readonly nextPlanAt: number;
  readonly nextId: number;
}

type ClientPortStep = Step<ClientPortState, CoordinatorEffect>;
type Checked = Extract<CoordinatorEvent, { kind: 'client-ports-checked' }>;

/** Ticks between checks, while all is well and once an outage is old. */
const INTERVAL_TICKS = 3;
/** Limits those checks in a large installation, since each may cost a TLS handshake. */
const CHECKS_PER_TICK = 20;
const RUNNING_MAX = 16;
const FAILURES_MIN = 3;

export function newClientPorts(): ClientPortState {
  return { checks: new Map(), nextPlanAt: -Infinity, nextId: 1 };
}

/** Starts the checks that are due, half as often for an idle spare. Proxies of undermoon 0.6.2 need none, because they have only one port. */
export function planChecks(
  state: ClientPortState,
  settings: CoordinatorSettings,
  { targets }: DetectorState,
  { at, draw }: Moment,
  isIdleSpare: (address: NodeAddress) => boolean,
): ClientPortStep {
  if (at < state.nextPlanAt) return { state, effects: [] };
  const checks = new Map<NodeAddress, ClientCheck>();
  for (const [address, { health, heartbeat }] of targets) {
    const check = state.checks.get(address);
    if (check === undefined && heartbeat?.clientPorts === undefined) continue;
    const known = check ?? { ...newJob(at), proven: [], passedAt: -Infinity, outage: null };
    const isLost = health !== 'alive' && health !== 'suspect';
    checks.set(address, isLost ? { ...known, ...newJob(at), outage: null } : known);
  }
  const listPorts = (address: NodeAddress): NodeAddress[] => {
    const target = targets.get(address);
    const ports = target?.health === 'alive' ? (target.heartbeat?.clientPorts ?? []) : [];
    // Connect to the host of the proxy's own address. The announced host may be one that only clients can resolve, such
    // as `localhost`.
    return ports.flatMap((port) => parseNodeAddress(address.replace(/\d+$/, `${port}`)) ?? []);
  };
  const intervalMs = settings.tickMs * Math.max(INTERVAL_TICKS, checks.size / CHECKS_PER_TICK);
  const due = dueJobs(
    checks,
    at,
    RUNNING_MAX,
    (address, { nextAt }) =>
      (!isIdleSpare(address) || nextAt + intervalMs <= at) && listPorts(address).length > 0,
  );
  const effects = due.flatMap((address, index): CoordinatorEffect[] => {
    const check = checks.get(address);
    if (check === undefined) return [];
    const id = state.nextId + index;
    // Early rather than late, because an idle coordinator would leave it for its next tick.
    const nextAt = at + jittered(intervalMs, drawAt(draw, index) / 3);
    checks.set(address, { ...check, runningId: id, startedAt: at, nextAt });
    return [{ kind: 'check-client-ports', id, address, ports: listPorts(address) }];
  });
  const nextPlanAt = at + settings.probeIntervalMs;
  return { state: { checks, nextPlanAt, nextId: state.nextId + due.length }, effects };
}

/** Applies the result of a check. */
export function applyCheck(
  state: ClientPortState,
  settings: CoordinatorSettings,
  { targets }: DetectorState,
  { id, address, ports, failures, at }: Checked,
): ClientPortStep {
  const check = state.checks.get(address);
  if (check?.runningId !== id) return { state, effects: [] };
  const proven = ports.filter(
    (port) => check.proven.includes(port) || failures.every((each) => each.address !== port),
  );
  const ended = { ...check, runningId: null, proven };
  const failure = failures.find(
    (each) => each.address === address || proven.includes(each.address),
  );
  const before = check.outage;
  const heartbeat = targets.get(address)?.heartbeat ?? null;
  if (failure === undefined) {
    // Keep blaming a proxy that is still short of file descriptors. The check passed only because giving up its masters
    // freed a few.
    if (before?.isBlamed && heartbeat?.exhaustedFileLimit !== undefined)
      return {
        state: { ...state, checks: withEntries(state.checks, [[address, ended]]) },
        effects: [],
      };
    const passed = { ...ended, passedAt: check.startedAt, outage: null };
    const effects = before?.isBlamed ? [notify({ kind: 'proxy-usable', address })] : [];
    return { state: { ...state, checks: withEntries(state.checks, [[address, passed]]) }, effects };
  }
  // Start counting again when a full proxy shows another symptom, because the time that it was full is no evidence of
  // that.
  const earlier = before?.symptom === 'denied' && failure.symptom !== 'denied' ? null : before;
  const [since, count] = [earlier?.since ?? check.startedAt, (earlier?.count ?? 0) + 1];
  // Without file descriptors, a proxy may also leave connections in its accept queue. It is not merely busy then.
  const isStuck = failure.symptom === 'stalled' && heartbeat?.exhaustedFileLimit !== undefined;
  const blameAfterMs = getBlameAfterMs(isStuck ? 'closed' : failure.symptom, settings);
  const hasLasted = count >= FAILURES_MIN && at - since >= blameAfterMs;
  const others = [...targets].filter(
    ([each, { health }]) => each !== address && health === 'alive',
  );
  const usable = others.filter(([each]) => {
    const other = state.checks.get(each);
    return other === undefined || (other.outage === null && other.passedAt >= since);
  });
  const margin = 2 * usable.length - (others.length + 1);
  const isBlamed =
    hasLasted && !settings.disableFailover && margin >= (proven.includes(failure.address) ? 0 : 1);
  const error = explainError(failure.error, heartbeat);
  const outage = { ...failure, error, since, lastAt: at, count, isBlamed };
  const isUrgent = at - since < 2 * getBlameAfterMs('closed', settings);
  const nextAt = isUrgent ? check.startedAt + settings.tickMs / 4 : check.nextAt;
  // On the second failure, check the other proxies at once for comparison. The first may only mean that the proxy has
  // died.
  const hastened = (count === 2 ? [...state.checks] : [])
    .filter(([, other]) => other.passedAt < since)
    .map(([each, other]) => [each, { ...other, nextAt: at }] as const);
  const checks = withEntries(state.checks, [...hastened, [address, { ...ended, nextAt, outage }]]);
  const port = getAddressPort(failure.address);
  const notice = notify({ kind: 'proxy-unusable', address, port, message: error.message });
  return { state: { ...state, checks }, effects: isBlamed && !before?.isBlamed ? [notice] : [] };
}

/** Returns how long a symptom must last before the proxy is blamed. */
function getBlameAfterMs(
  symptom: PortFailure['symptom'],
  { deadlines }: CoordinatorSettings,
): number {
  return { closed: deadlines.silentMs, stalled: deadlines.serverBusyMs, denied: Infinity }[symptom];
}

/** Checks whether this coordinator holds a proxy at fault for a broken client port. */
export function isProxyBlamed({ checks }: ClientPortState, address: NodeAddress): boolean {
  return checks.get(address)?.outage?.isBlamed === true;
}

/** Lists the client ports that have failed more than once in a row, those of blamed proxies first. */
export function listBrokenClientLinks({ checks }: ClientPortState): BrokenLink[] {
  const links = [...checks].flatMap(([name, { outage }]): BrokenLink[] => {
    if (outage === null || outage.count < 2) return [];
    const { address, error, since, lastAt, isBlamed } = outage;
    const port = address === name ? 'cluster' : 'standalone';
    return [{ port, name, address, error, failingForMs: Math.round(lastAt - since), isBlamed }];
  });
  return links.toSorted((a, b) => Number(b.isBlamed) - Number(a.isBlamed));
}

/** A proxy without file descriptors closes new connections silently, so only its heartbeat can give the reason. */
function explainError(error: LinkError, heartbeat: Heartbeat | null): LinkError {
  const limit = heartbeat?.exhaustedFileLimit;
  return limit === undefined ? error : { kind: 'files', message: describeFileShortage(limit) };
}

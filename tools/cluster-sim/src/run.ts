// Runs the incidents of a scenario in sequence, each until its faults have ended and the cluster is healthy. Idle
// time between them is skipped.

import { listBlockedFailovers } from '@undermoon/broker-core/core/operations/failover-ops';
import type { StoreState } from '@undermoon/broker-core/core/state/model';
import type { Rule, Violation } from './checks/rule.ts';
import { markedButAlive, findHealthProblem } from './checks/settled.ts';
import { inject } from './faults/inject.ts';
import type { Fault, Scenario, Incident } from './scenario.ts';
import { Tracer } from './tracer.ts';
import { CLUSTER, KEY_COUNT, World } from './world.ts';

/** The result of a run. */
export interface RunResult {
  readonly violation: Violation | null;
  /** Index of the incident with the violation, or the number of incidents if there was none. */
  readonly incidentIndex: number;
  readonly simulatedMs: number;
  readonly events: number;
  readonly writes: number;
  readonly lost: number;
}

export interface RunOptions {
  readonly rules: ReadonlySet<Rule>;
  readonly onLine?: (line: string) => void;
}

/** Time for the components to re-establish contact after skipped time. */
const WAKE_MS = 4000;
const POLL_INTERVAL_MS = 1000;
const OPERATOR_INTERVAL_MS = 10_000;
/** Time allowed for the cluster to recover without an operator. */
const HEAL_MS = 90_000;
/** Time before the operator steps in when self-healing is not checked. */
const WAIT_MS = 20_000;
const OPERATOR_TIMEOUT_MS = 120_000;
const CREATE_MS = 60_000;
const FIRST_WRITES_MS = 6000;

/** Runs a scenario until the first violation. */
export function run(scenario: Scenario, { rules, onLine }: RunOptions): RunResult {
  const world = new World(scenario, rules, new Tracer(onLine ?? null));
  world.start();
  let incidentIndex = 0;
  if (!settle(world, CREATE_MS))
    world.fail('convergence', `new cluster: ${findHealthProblem(world)}`);
  // Write some data long before the first incident, so that a server that restarts empty is detectable.
  for (const client of world.clients) client.resume();
  world.queue.runFor(FIRST_WRITES_MS);
  for (const client of world.clients) client.pause();
  let oldState = world.broker.state;
  for (const incident of scenario.incidents) {
    if (world.violation !== null) break;
    const { state } = world.broker;
    runIncident(world, incident, oldState);
    oldState = state;
    if (world.violation === null) incidentIndex++;
  }
  return {
    violation: world.violation,
    incidentIndex,
    simulatedMs: world.queue.now,
    events: world.queue.count,
    writes: world.ledger.count,
    lost: world.owners.lostCount,
  };
}

function runIncident(world: World, { quietMs, faults }: Incident, oldState: StoreState): void {
  const { queue, clients } = world;
  queue.skip(quietMs);
  const isOver = (): boolean => world.violation !== null;
  for (const client of clients) client.resume();
  queue.runFor(WAKE_MS, isOver);
  for (const fault of faults) scheduleFault(world, fault, oldState);
  queue.runFor(Math.max(0, ...faults.map(({ at, forMs }) => at + forMs)), isOver);
  world.trace(() => 'all faults are over');
  if (!settle(world, world.checks('self-healing') ? HEAL_MS : WAIT_MS)) intervene(world);
  for (const client of clients) client.pause();
  compareAll(world);
}

function scheduleFault(world: World, fault: Fault, oldState: StoreState): void {
  const { queue } = world;
  const { at, forMs, kind, ...details } = fault;
  queue.after(at, () => {
    world.trace(() => `FAULT for ${forMs} ms: ${kind} ${JSON.stringify(details)}`);
    const end = inject(world, fault, oldState);
    if (end === null) return;
    queue.after(forMs, () => {
      world.trace(() => `end of ${kind} ${JSON.stringify(details)}`);
      end();
    });
  });
}

/** Runs until the cluster is healthy or a rule is violated. Returns `false` on timeout. */
function settle(world: World, limitMs: number): boolean {
  for (let passedMs = 0; passedMs < limitMs; passedMs += POLL_INTERVAL_MS) {
    world.queue.runFor(POLL_INTERVAL_MS, () => world.violation !== null);
    if (world.violation !== null) return true;
    if (findHealthProblem(world) === null && markedButAlive(world).length === 0) return true;
  }
  return false;
}

/**
 * Simulates an operator: recovers the broker's epochs, re-registers failed proxies and forces a failover of masters
 * that restarted empty.
 */
function intervene(world: World): void {
  const { broker, hosts } = world;
  const marked = markedButAlive(world);
  const reason = findHealthProblem(world) ?? `still marked as failed: ${marked.join(', ')}`;
  world.fail('self-healing', reason);
  if (world.violation !== null) return;
  world.trace(() => `operator intervenes: ${reason}`);
  broker.recoverEpochs(() => {
    for (const host of hosts) if (marked.includes(host.proxy.address)) world.register(host);
  });
  // Force one failover at a time and check its effect.
  const forceNextFailover = (): void => {
    if (findHealthProblem(world) === null) return;
    const lost = listBlockedFailovers(broker.state).find(({ address }) =>
      hosts.some(
        ({ proxy }) =>
          proxy.address === address && proxy.statuses().some(({ status }) => status?.hasDataLoss),
      ),
    );
    if (lost !== undefined) {
      broker.run({ kind: 'failover', address: lost.address, statuses: null });
    }
    world.queue.after(OPERATOR_INTERVAL_MS, forceNextFailover);
  };
  world.queue.after(OPERATOR_INTERVAL_MS, forceNextFailover);
  if (!settle(world, OPERATOR_TIMEOUT_MS))
    world.fail('convergence', findHealthProblem(world) ?? 'proxies are still marked as failed');
}

/** Checks every owner against all acknowledged writes. */
function compareAll(world: World): void {
  for (const node of world.broker.cluster(CLUSTER)?.nodes ?? []) {
    const server = world.serverAt(node.address);
    if (node.role !== 'master' || server === undefined) continue;
    for (let key = 0; key < KEY_COUNT; key++) {
      if (world.isAt(key, node.slots)) world.owners.compare(key, server);
    }
  }
}

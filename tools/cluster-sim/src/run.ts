// Runs the incidents of a scenario in sequence, each until its faults have ended and the cluster is healthy. Idle
// time between them is skipped.

import assert from 'node:assert/strict';
import type { StoreState } from '@undermoon/broker-core/core/state/model';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { FailoverWatch, findHealthProblem, findUnusableServer } from './checks/health.ts';
import type { Rule, Violation } from './checks/rule.ts';
import { watchTolerance } from './checks/tolerance.ts';
import { inject } from './faults/inject.ts';
import { containsKey, KEYS } from './model/dataset.ts';
import type { Fault, Scenario } from './scenario.ts';
import { World } from './world.ts';

export interface RunResult {
  readonly violation: Violation | null;
  /** The counts of the run. `incidents` excludes the one with the violation. */
  readonly counts: Readonly<Record<Count, number>>;
  /** The longest period whose acknowledged writes were lost although a copy was left, in leases. */
  readonly longestLossLeases: number;
  /** The longest period for which a shard was not served, to within `POLL_INTERVAL_MS`. */
  readonly longestOutageMs: number;
  /** The longest time between two acknowledged writes, to any shard. It includes the time that was skipped. */
  readonly longestWritePauseMs: number;
  /** Virtual time with and without the idle time that was skipped. */
  readonly coveredMs: number;
  readonly simulatedMs: number;
}

export type Count =
  | 'incidents'
  | 'faults'
  | 'promotions'
  | 'laggingPromotions'
  | 'outOfSyncMarks'
  | 'replacements'
  | 'toleratedFailures'
  | 'addedServers'
  | 'shapeChanges'
  | 'migrations'
  | 'decisions'
  | 'acknowledged'
  | 'graceWrites'
  | 'failedWrites'
  | 'destroyed'
  | 'lost'
  | 'transactions'
  | 'recoveries'
  | 'evictions'
  | 'repairs';

const POLL_INTERVAL_MS = 250;
/** Time for the components to re-establish contact after skipped time. */
const WAKE_MS = 750;
/** Time allowed for the cluster to recover once all faults have ended. */
const HEAL_MS = 120_000;
const OPERATOR_MS = 20_000;

/** Pauses after each event that has left promises to settle. */
type Steps<T = void> = Generator<void, T, void>;

/** Runs a scenario without transactions until the first violation. `onLine` receives a trace. */
export function run(scenario: Scenario, onLine?: (line: string) => void): RunResult {
  const step = simulate(scenario, onLine).next();
  assert.ok(step.done, 'a scenario with transactions needs runAsync');
  return step.value;
}

/** Like `run`, for any scenario. The commit protocol uses promises, which all settle before the next event. */
export async function runAsync(
  scenario: Scenario,
  onLine?: (line: string) => void,
): Promise<RunResult> {
  const steps = simulate(scenario, onLine);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    // A tick that a microtask requests comes after all microtasks.
    await new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
  }
}

function* simulate(scenario: Scenario, onLine?: (line: string) => void): Steps<RunResult> {
  const world = new World(scenario, onLine);
  const { broker, ledger, queue } = world;
  const watch = new FailoverWatch(world);
  let incidents = 0;
  let skippedMs = 0;
  world.start();
  yield* heal(world, watch);
  broker.backup = broker.state;
  for (const { idleMs, restoresBroker = false, faults } of scenario.incidents) {
    if (world.violation !== null) break;
    world.isWriting = false;
    yield* advance(world, watch, POLL_INTERVAL_MS);
    queue.skip(idleMs);
    skippedMs += idleMs;
    watch.reset();
    world.isWriting = true;
    yield* advance(world, watch, WAKE_MS);
    const { state } = broker;
    if (restoresBroker) yield* restoreBroker(world, watch, broker.backup);
    broker.backup = state;
    yield* runFaults(world, watch, faults);
    yield* heal(world, watch);
    if (world.violation === null) incidents++;
  }
  yield* heal(
    world,
    watch,
    () => findHealthProblem(world) ?? findUnusableServer(world),
    'convergence',
  );
  if (scenario.hasTransactions) {
    world.isWriting = false;
    yield* heal(world, watch, () => world.transactions.findUnfinished(), 'atomicity');
    if (world.violation === null) world.transactions.check();
  }
  const counts = {
    incidents,
    faults: world.faults,
    toleratedFailures: world.toleratedFailures,
    promotions:
      (world.counts.get('replica-promoted') ?? 0) + (world.counts.get('shard-recreated') ?? 0),
    laggingPromotions: world.laggingPromotions,
    outOfSyncMarks: world.counts.get('replica-out-of-sync') ?? 0,
    replacements: world.counts.get('proxy-replaced') ?? 0,
    addedServers: world.counts.get('server-added') ?? 0,
    shapeChanges: world.counts.get('shape-reached') ?? 0,
    migrations: world.counts.get('migration-committed') ?? 0,
    acknowledged: ledger.acknowledged,
    graceWrites: world.graceWrites,
    failedWrites: world.failedWrites,
    decisions: world.operatorDecisions,
    destroyed: ledger.destroyed,
    lost: ledger.lost,
    transactions: world.transactions.acknowledged,
    recoveries: world.transactions.recovered,
    evictions: world.transactions.evicted,
    repairs: world.transactions.repeated,
  };
  return {
    violation: world.violation,
    counts,
    longestLossLeases: ledger.longestLossMs / scenario.leaseMs,
    longestOutageMs: watch.longestOutageMs,
    longestWritePauseMs: ledger.longestPauseMs,
    coveredMs: queue.now,
    simulatedMs: queue.now - skippedMs,
  };
}

/** Only the proxies can tell the broker that its state is stale, so the faults start after it has asked them. */
function* restoreBroker(world: World, watch: FailoverWatch, backup: StoreState): Steps {
  yield* heal(world, watch);
  world.trace(() => `FAULT: the broker is restored to epoch ${backup.globalEpoch}`);
  world.broker.process.kill();
  world.broker.start(backup);
  yield* heal(world, watch, () =>
    world.broker.isListening && !world.broker.isBehind ? null : 'the broker has not recovered',
  );
}

/** Runs until every fault has ended. Those whose transition has not occurred when the cluster is healthy are skipped. */
function* runFaults(world: World, watch: FailoverWatch, faults: readonly Fault[]): Steps {
  const onFault = watchTolerance(world, faults);
  let running = 0;
  const schedule = (fault: Fault): void => {
    running++;
    world.queue.after(fault.at, () => {
      world.trace(() => `FAULT: ${JSON.stringify(fault)}`);
      world.faults++;
      onFault(fault);
      const revert = inject(world, fault);
      world.queue.after(fault.forMs, () => {
        world.trace(() => `END of ${fault.kind}`);
        revert();
        running--;
      });
    });
  };
  let waiting = faults;
  const trigger = (transition?: Fault['after']): void => {
    const due = waiting.filter(({ after }) => after === transition);
    waiting = waiting.filter(({ after }) => after !== transition);
    for (const fault of due) schedule(fault);
  };
  world.onTransition = trigger;
  trigger();
  const isRunning = (): boolean => running > 0 && world.violation === null;
  while (isRunning()) {
    while (isRunning()) yield* advance(world, watch, POLL_INTERVAL_MS);
    yield* heal(world, watch, () => (isRunning() ? null : findHealthProblem(world)));
  }
  waiting = [];
}

function* heal(
  world: World,
  watch: FailoverWatch,
  findProblem = (): string | null => findHealthProblem(world),
  rule: Rule = 'self-healing',
): Steps {
  for (let passedMs = 0; world.violation === null; passedMs += POLL_INTERVAL_MS) {
    const problem = findProblem();
    if (problem === null) return;
    if (passedMs > 0 && passedMs % OPERATOR_MS === 0) chooseBetweenRivals(world);
    if (passedMs >= HEAL_MS) world.fail(rule, problem);
    else yield* advance(world, watch, POLL_INTERVAL_MS);
  }
}

/** The only decision left to an operator. See `GuardModel.needsOperator`. */
function chooseBetweenRivals(world: World): void {
  for (const {
    master,
    masterProxy,
    replicas,
    id,
    slots,
    clusterName,
    formerReplica,
  } of world.broker.listShards()) {
    const node = world.getProxy(masterProxy).nodes.get(master);
    if (node?.guard.needsOperator !== true) continue;
    const moving = (world.broker.state.clusters.get(clusterName)?.migrations ?? []).filter(
      ({ from, to }) => from === id || to === id,
    );
    const ranges = [...slots, ...moving.flatMap((migration) => migration.ranges)];
    const keys = KEYS.filter((key) => containsKey(clusterName, ranges, key));
    // The operator saves the former replica's copy, and imports it after the shard has started empty.
    if (formerReplica !== undefined && keys.every((key) => !node.server.data.values[key]))
      world.ledger.giveUp(keys);
    const countMissing = (address: NodeAddress): number =>
      world.ledger.countMissing(world.getServer(address), keys);
    const isReplicaNewer = replicas.some(
      ({ address }) => countMissing(address) < countMissing(master),
    );
    world.trace(() => `the operator chooses ${isReplicaNewer ? 'a replica of ' : ''}${master}`);
    world.operatorDecisions++;
    if (isReplicaNewer)
      world.broker.failover(
        { address: masterProxy, node: master, isForced: true },
        () => undefined,
      );
    else node.guard.accept(node.server.runId);
  }
}

function* advance(world: World, watch: FailoverWatch, durationMs: number): Steps {
  const isOver = (): boolean => world.violation !== null || world.hasPromises;
  for (let leftMs = world.queue.runFor(durationMs, isOver); world.hasPromises;) {
    yield;
    world.hasPromises = false;
    if (world.violation === null) leftMs = world.queue.runFor(leftMs, isOver);
  }
  watch.check();
}

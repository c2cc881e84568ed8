// One run: troubles one after another, each until its faults are over and the cluster is whole again. The time between
// them, in which nothing happens, is skipped.

import { withheldFailovers } from '@undermoon/broker-core/core/operations/failover-ops';
import type { StoreState } from '@undermoon/broker-core/core/state/model';
import type { Rule, Violation } from './checks/rule.ts';
import { markedButAlive, unsettled } from './checks/settled.ts';
import { inject } from './faults/inject.ts';
import type { Fault, Scenario, Trouble } from './scenario.ts';
import { Story } from './story.ts';
import { CLUSTER, KEY_COUNT, World } from './world.ts';

/** What came of a run. */
export interface RunResult {
  readonly violation: Violation | null;
  /** Which trouble it was in. */
  readonly troubleIndex: number;
  readonly simulatedMs: number;
  readonly events: number;
  readonly writes: number;
  readonly lost: number;
}

export interface RunOptions {
  readonly rules: ReadonlySet<Rule>;
  readonly onLine?: (line: string) => void;
}

/** After a quiet time everybody finds out first that the others are still there. */
const WAKE_MS = 4000;
const LOOK_MS = 1000;
const LOOK_AGAIN_MS = 10_000;
/** How long it may take until the cluster is whole without help, and with that of a person. */
const HEAL_MS = 90_000;
/** The same where nobody expects it. */
const WAIT_MS = 20_000;
const HELPED_MS = 120_000;
const CREATE_MS = 60_000;
const FIRST_WRITES_MS = 6000;

/** Runs a scenario up to the first broken rule. */
export function run(scenario: Scenario, { rules, onLine }: RunOptions): RunResult {
  const world = new World(scenario, rules, new Story(onLine ?? null));
  world.start();
  let troubleIndex = 0;
  if (!settle(world, CREATE_MS)) world.fail('convergence', `new cluster: ${unsettled(world)}`);
  // Something from long before the first trouble, which only a server without any data can lack.
  for (const client of world.clients) client.resume();
  world.queue.runFor(FIRST_WRITES_MS);
  for (const client of world.clients) client.pause();
  let oldState = world.broker.state;
  for (const trouble of scenario.troubles) {
    if (world.violation !== null) break;
    const { state } = world.broker;
    goThrough(world, trouble, oldState);
    oldState = state;
    if (world.violation === null) troubleIndex++;
  }
  return {
    violation: world.violation,
    troubleIndex,
    simulatedMs: world.queue.now,
    events: world.queue.count,
    writes: world.ledger.count,
    lost: world.owners.lostCount,
  };
}

function goThrough(world: World, { quietMs, faults }: Trouble, oldState: StoreState): void {
  const { queue, clients } = world;
  queue.skip(quietMs);
  const isOver = (): boolean => world.violation !== null;
  for (const client of clients) client.resume();
  queue.runFor(WAKE_MS, isOver);
  for (const fault of faults) begin(world, fault, oldState);
  queue.runFor(Math.max(0, ...faults.map(({ at, forMs }) => at + forMs)), isOver);
  world.tell(() => 'all faults are over');
  if (!settle(world, world.checks('self-healing') ? HEAL_MS : WAIT_MS)) help(world);
  for (const client of clients) client.pause();
  compareAll(world);
}

function begin(world: World, fault: Fault, oldState: StoreState): void {
  const { queue } = world;
  const { at, forMs, kind, ...details } = fault;
  queue.after(at, () => {
    world.tell(() => `FAULT for ${forMs} ms: ${kind} ${JSON.stringify(details)}`);
    const end = inject(world, fault, oldState);
    if (end === null) return;
    queue.after(forMs, () => {
      world.tell(() => `end of ${kind} ${JSON.stringify(details)}`);
      end();
    });
  });
}

/** Lets time pass until the cluster is whole. */
function settle(world: World, limitMs: number): boolean {
  for (let passedMs = 0; passedMs < limitMs; passedMs += LOOK_MS) {
    world.queue.runFor(LOOK_MS, () => world.violation !== null);
    if (world.violation !== null) return true;
    if (unsettled(world) === null && markedButAlive(world).length === 0) return true;
  }
  return false;
}

/**
 * What a person would do: register the failed proxies again, make the broker's epochs count, and give up masters that came
 * back without their data.
 */
function help(world: World): void {
  const { broker, hosts } = world;
  const marked = markedButAlive(world);
  const reason = unsettled(world) ?? `still marked as failed: ${marked.join(', ')}`;
  world.fail('self-healing', reason);
  if (world.violation !== null) return;
  world.tell(() => `a person helps: ${reason}`);
  broker.recoverEpochs(() => {
    for (const host of hosts) if (marked.includes(host.proxy.address)) world.register(host);
  });
  // Whoever helps does one thing, and looks what that has changed.
  const giveUpOne = (): void => {
    if (unsettled(world) === null) return;
    const lost = withheldFailovers(broker.state).find(({ address }) =>
      hosts.some(
        ({ proxy }) =>
          proxy.address === address && proxy.statuses().some(({ status }) => status?.hasDataLoss),
      ),
    );
    if (lost !== undefined) {
      broker.run({ kind: 'failover', address: lost.address, statuses: null });
    }
    world.queue.after(LOOK_AGAIN_MS, giveUpOne);
  };
  world.queue.after(LOOK_AGAIN_MS, giveUpOne);
  if (!settle(world, HELPED_MS)) world.fail('convergence', unsettled(world) ?? 'marks stay');
}

/** Compares what the owners have with all that was promised. */
function compareAll(world: World): void {
  for (const node of world.broker.cluster(CLUSTER)?.nodes ?? []) {
    const server = world.serverAt(node.address);
    if (node.role !== 'master' || server === undefined) continue;
    for (let key = 0; key < KEY_COUNT; key++) {
      if (world.isAt(key, node.slots)) world.owners.compare(key, server);
    }
  }
}

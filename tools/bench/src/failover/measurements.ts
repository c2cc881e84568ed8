import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';
import { Clients } from '@undermoon/e2e/chaos/clients';
import {
  checkHistory,
  findLongestPauseMs,
  isAcknowledgedWrite,
  isRedirected,
  type Operation,
} from '@undermoon/e2e/chaos/history';
import type { Heal } from '@undermoon/e2e/chaos/network';
import { openIoredis } from '@undermoon/e2e/ioredis-client';
import { startWriteProbe } from '@undermoon/e2e/writers';
import { slotTags, until } from '@undermoon/testkit';
import type { FailoverSubject, FaultKind } from './subject.ts';

/** Longer outages are reported as infinite. */
export const OUTAGE_MS_MAX = 60_000;
/** The resolution of an outage. */
const WRITE_PAUSE_MS = 20;
/** A master may notice the loss of its replica only when its lease expires. */
const REPLICA_LOST_OBSERVE_MS = 2000;
/** A real fault meets idle coordinators, which probe less often. */
const REST_MS = 3000;
const BUSY_LOOPS_PER_CORE = 10;

/** The result of one round. */
export interface Sample {
  /** The write outage, or the slowest write of a planned switchover. */
  readonly ms: number;
  /** Failed commands. Counted only for planned switchovers. */
  readonly errors: number;
  /** Acknowledged writes that are missing afterwards. Counted only for faults. */
  readonly lost: number;
}

/** What clients observed during a long disturbance. */
export interface Endurance {
  readonly acknowledged: number;
  readonly lost: number;
  /** Error replies and timeouts of the node that last served a key, other than redirects. */
  readonly errors: number;
  /** The number of times that a key moved to another node, for the key that moved most often. */
  readonly switchovers: number;
  readonly longestPauseMs: number;
}

/** Measures the longest time without an acknowledged write to one slot after a fault, heals the cluster, and counts the lost writes. */
export async function measureFault(
  subject: FailoverSubject,
  kind: FaultKind,
  slot: number,
): Promise<Sample> {
  const clients = new Clients({
    nodes: subject.nodes,
    slots: [slot],
    writePauseMs: WRITE_PAUSE_MS,
    retryPauseMs: 0,
    readPauseMs: null,
  });
  const [key] = clients.keys;
  const inject = await subject.prepareFault(kind, key);
  await clients.untilWritable(OUTAGE_MS_MAX);
  // Rounds must not run in phase with the timers of the failure detector.
  await wait(REST_MS + Math.random() * 1000);
  const since = performance.now();
  const heal = await inject();
  if (kind === 'replica-lost') await wait(REPLICA_LOST_OBSERVE_MS);
  const history = clients.histories.get(key) ?? [];
  const former = history.findLast(isAcknowledgedWrite)?.node;
  // A master that is cut off may keep acknowledging writes, so that fault ends only when another node does.
  const hasSuccessor = (): boolean =>
    kind !== 'host-cut-off' ||
    history.some((each) => isAcknowledgedWrite(each) && each.node !== former);
  const hasRecovered = await until('a replica takes over', hasSuccessor, {
    timeoutMs: OUTAGE_MS_MAX,
  })
    .then(() => clients.untilWritable(OUTAGE_MS_MAX))
    .then(
      () => true,
      () => false,
    );
  const pauseMs = findLongestPauseMs(history, since);
  heal();
  await Promise.all([clients.stop(), subject.untilHealthy()]);
  const { lost } = checkHistory(history, await clients.readList(key, OUTAGE_MS_MAX), null);
  return { ms: hasRecovered ? pauseMs : Number.POSITIVE_INFINITY, errors: 0, lost };
}

/** Measures what ioredis experiences during a planned switchover. */
export async function measurePlanned(subject: FailoverSubject, slot: number): Promise<Sample> {
  const client = await openIoredis({ nodes: subject.nodes, protocol: 2 });
  const since = performance.now();
  const probe = startWriteProbe(client, 'planned', WRITE_PAUSE_MS);
  await probe.waitForWrites(since, OUTAGE_MS_MAX);
  await subject.switchOver(`{${slotTags()[slot]}}`);
  await probe.stop();
  await client.close();
  return { ms: probe.getMaxLatencyMs(since), errors: probe.getErrors(since).length, lost: 0 };
}

/** Writes while a disturbance lasts, and checks the data afterwards. */
export async function measureEndurance(
  subject: FailoverSubject,
  minutes: number,
  disturb: () => Promise<Heal>,
): Promise<Endurance> {
  const clients = new Clients({
    nodes: subject.nodes,
    writePauseMs: 200,
    readPauseMs: null,
    timeoutMs: 10_000,
  });
  await clients.untilWritable(OUTAGE_MS_MAX);
  const since = performance.now();
  const heal = await disturb();
  await wait(minutes * 60_000);
  heal();
  await clients.untilWritable(OUTAGE_MS_MAX);
  await clients.stop();
  await subject.untilHealthy();
  const totals = { acknowledged: 0, lost: 0, errors: 0, switchovers: 0, longestPauseMs: 0 };
  for (const [key, history] of clients.histories) {
    const { acknowledged, lost, masterChanges } = checkHistory(
      history,
      await clients.readList(key, OUTAGE_MS_MAX),
      null,
    );
    totals.acknowledged += acknowledged;
    totals.lost += lost;
    totals.errors += countErrors(history);
    totals.switchovers = Math.max(totals.switchovers, masterChanges);
    totals.longestPauseMs = Math.max(totals.longestPauseMs, findLongestPauseMs(history, since));
  }
  return totals;
}

/** Starts busy processes, by default enough to overload every core. */
export function startBusyLoops(count: number = BUSY_LOOPS_PER_CORE * availableParallelism()): Heal {
  // Linux can share the CPU between sessions (autogroup), and would then count all loops of one session as one.
  const loops = Array.from({ length: count }, () =>
    spawn('sh', ['-c', 'while :; do :; done'], { stdio: 'ignore', detached: true }),
  );
  return () => {
    for (const loop of loops) loop.kill('SIGKILL');
  };
}

function countErrors(history: readonly Operation[]): number {
  let errors = 0;
  let owner: string | null = null;
  for (const operation of history) {
    if (operation.length !== null) owner = operation.node;
    else if (operation.node === owner && !isRedirected(operation)) errors += 1;
  }
  return errors;
}

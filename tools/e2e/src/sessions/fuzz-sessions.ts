// Clients pipeline SELECT, AUTH, HELLO, RESET, scripts, transactions and blocking commands as several users, while the
// cluster changes and fails. Every write must reach its database and server in order, and only if its user may send it.
import { getErrorMessage } from '@undermoon/runtime';
import { type SeededRandom, until } from '@undermoon/testkit';
import { clusterDocument } from '../broker-http.ts';
import { FuzzClient } from './fuzz-client.ts';
import { ClusterEvents, prepareFuzzCluster, startFuzzCluster } from './fuzz-cluster.ts';
import { Model } from './model.ts';

const CLIENTS_PER_PROXY = 2;
const WAIT = { timeoutMs: 120_000, intervalMs: 10 };
const PLANNED = ['scale', 'changeRules', 'switchOver', 'scale'] as const;
const FAULTS = ['cutConnections', 'crashServer', 'crashHost'] as const;
type ClusterEvent = (typeof PLANNED)[number] | (typeof FAULTS)[number];

export interface SessionFuzzOptions {
  readonly random: SeededRandom;
  /** The number of random events in each phase, after one of each kind. */
  readonly events: number;
  /** Per proxy. */
  readonly threads: number;
}

/** Runs a phase of planned changes, in which no command may fail, and then one with faults. Throws at the first problem. */
export async function fuzzSessions({ random, events, threads }: SessionFuzzOptions): Promise<void> {
  await using cluster = await startFuzzCluster(threads);
  await prepareFuzzCluster(cluster);
  const clusterEvents = new ClusterEvents(cluster, random.fork('cluster'));
  const runEvent = async (event: ClusterEvent): Promise<void> => {
    await clusterEvents[event]();
    await cluster.waitUntilHealthy();
  };
  const model = new Model();
  const clients = cluster.proxies
    .map(({ standaloneAddress }) => standaloneAddress)
    .flatMap((address) => Array.from({ length: CLIENTS_PER_PROXY }, () => address))
    .map((address, id) => new FuzzClient(id, address, random.fork(`client ${id}`), model));
  const draw = (kinds: readonly ClusterEvent[]): ClusterEvent[] =>
    Array.from({ length: events }, () => random.pick(kinds));
  const compare = async (): Promise<true> => {
    await cluster.waitUntilHealthy();
    const problems = await model.compare(await clusterDocument(cluster.brokerUrl, cluster.name));
    if (problems.length > 0) throw new Error(problems.slice(0, 20).join('\n'));
    return true;
  };
  for (const hasFaults of [false, true]) {
    if (hasFaults) await cluster.enableFailover();
    const plan = hasFaults
      ? [...FAULTS, ...draw([...PLANNED, ...FAULTS])]
      : [...PLANNED, ...draw(PLANNED)];
    await runPhase(runEvent, clients, plan, hasFaults);
    // Replicas catch up, and the sources of migrations delete their keys.
    await until('the servers match the model', compare, { timeoutMs: 30_000, intervalMs: 200 });
  }
}

async function runPhase(
  runEvent: (event: ClusterEvent) => Promise<void>,
  clients: readonly FuzzClient[],
  plan: readonly ClusterEvent[],
  hasFaults: boolean,
): Promise<void> {
  const stopping = new AbortController();
  const started: ClusterEvent[] = [];
  const untilAllProgress = (): Promise<true> => {
    const counts = clients.map(({ pipelineCount }) => pipelineCount);
    const hasProgress = (): boolean =>
      stopping.signal.aborted ||
      clients.every((each, i) => each.pipelineCount > (counts[i] ?? 0) + 2);
    return until('every client makes progress', hasProgress, WAIT);
  };
  const runEvents = async (): Promise<void> => {
    await untilAllProgress();
    for (const event of plan) {
      if (stopping.signal.aborted) return;
      started.push(event);
      await runEvent(event);
      await untilAllProgress();
    }
  };
  const work = [runEvents(), ...clients.map((client) => client.run(hasFaults, stopping.signal))];
  try {
    await Promise.race(work).finally(() => stopping.abort());
    await Promise.all(work);
  } catch (cause) {
    throw new Error(`after ${started.join(', ')}: ${getErrorMessage(cause)}`, { cause });
  }
}

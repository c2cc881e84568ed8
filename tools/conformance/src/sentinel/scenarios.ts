import assert from 'node:assert';
import { balanceMasters, drainProxy, undrainProxy } from '@undermoon/admin';
import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { WAIT } from './testbed.ts';

/** One event, after which every client must work. A `planned` one must cause no errors. */
export interface Step {
  readonly title: string;
  readonly kind: 'kill' | 'pause' | 'planned';
  /** `host` is the one that the Sentinel named for the clients. */
  readonly run: (cluster: LocalCluster, host: LocalProxy) => unknown;
}

/** What happens to the host of the clients, and how they are configured. */
export interface Scenario {
  readonly name: string;
  readonly steps: readonly Step[];
  /** Uses the master name of a database instead of the cluster's. */
  readonly namesDatabase?: boolean;
  /** Makes their host the last Sentinel in their list instead of the first. */
  readonly isLastSentinel?: boolean;
  /** Needs them on the host of the database, which a scale-in removes. */
  readonly needsDatabaseHost?: boolean;
}

const KILL: Step[] = [
  { title: 'kill', kind: 'kill', run: (_, host) => signalHost(host, 'SIGKILL') },
  { title: 'restart', kind: 'planned', run: (cluster, host) => cluster.restartHost(host, WAIT) },
];
const PAUSE: Step[] = [{ title: 'pause', kind: 'pause', run: pauseHost }];
const DRAIN: Step[] = [
  { title: 'drain', kind: 'planned', run: drainHost },
  { title: 'stop', kind: 'planned', run: (_, host) => signalHost(host, 'SIGTERM') },
  { title: 'undrain', kind: 'planned', run: undrainHost },
];
const SCALE_IN: Step[] = [
  { title: 'scale in', kind: 'planned', run: (cluster) => cluster.scale({ shards: 1 }, WAIT) },
  { title: 'stop', kind: 'planned', run: stopRemovedHost },
];

/** Every scenario, in the order of a complete run. */
export const SCENARIOS: readonly Scenario[] = [
  { name: 'kill', steps: KILL },
  { name: 'kill-last', steps: KILL, isLastSentinel: true },
  { name: 'kill-db', steps: KILL, namesDatabase: true },
  { name: 'pause', steps: PAUSE },
  { name: 'pause-db', steps: PAUSE, namesDatabase: true },
  { name: 'drain', steps: DRAIN },
  { name: 'drain-db', steps: DRAIN, namesDatabase: true },
  { name: 'scale-in', steps: SCALE_IN, needsDatabaseHost: true },
  { name: 'scale-in-db', steps: SCALE_IN, needsDatabaseHost: true, namesDatabase: true },
];

function listProcesses(host: LocalProxy): LocalProcess[] {
  return [...host.redis, host];
}

function signalHost(host: LocalProxy, signal: NodeJS.Signals): Promise<unknown> {
  return Promise.all(listProcesses(host).map((one) => one.kill(signal)));
}

function pauseHost(_: LocalCluster, host: LocalProxy): void {
  for (const one of listProcesses(host)) one.pause();
}

function drainHost({ adminOptions }: LocalCluster, { address }: LocalProxy): Promise<void> {
  return drainProxy({ ...adminOptions, address, waitMs: WAIT.timeoutMs });
}

async function undrainHost(cluster: LocalCluster, host: LocalProxy): Promise<void> {
  for (const one of listProcesses(host)) await one.start();
  await cluster.waitUntilHealthy(WAIT);
  await undrainProxy({ ...cluster.adminOptions, address: host.address });
  await balanceMasters({ ...cluster.adminOptions, cluster: cluster.name });
  await cluster.waitUntilHealthy(WAIT);
}

async function stopRemovedHost(cluster: LocalCluster, host: LocalProxy): Promise<void> {
  assert(!(await cluster.getMembers()).includes(host), `${host.host} was not removed`);
  await signalHost(host, 'SIGTERM');
}

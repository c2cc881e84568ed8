import {
  specFactory,
  type Child,
  findEngine,
  type Engine,
  type EngineSearch,
  checkFreePorts,
  launch,
  type ClusterPlan,
  claimRunDirectory,
  type RunDirectory,
  Supervisor,
  runTour,
  type WorkloadReport,
} from '@undermoon/local-cluster';
import { Inspector, watchCluster } from '@undermoon/admin';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';

import { CommandError } from '../errors.ts';
import type { UpEvent } from './events.ts';
import { brokerUrlOf, readyInfoOf } from './ready-info.ts';
import type { Reporter } from './reporter.ts';
import { handleStopSignals, type StopSignals } from '../stop-signals.ts';

/** Everything that `undermoon up` was asked for. */
export interface UpRequest {
  readonly plan: ClusterPlan;
  readonly engine: EngineSearch;
  readonly directory: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Show what the cluster can do, and end. */
  readonly isTour: boolean;
}

const START_LIMIT_MS = 60_000;
// Longer than one look, shorter than a person's patience.
const BROKER_TIMEOUT_MS = 2000;

/** Starts the cluster and keeps it until a signal. Returns the exit code; a failed start throws, with nothing left running. */
export async function runUp(request: UpRequest, reporter: Reporter): Promise<number> {
  const startedAt = Date.now();
  const signals = handleStopSignals();
  try {
    const engine = await findEngine(request.engine);
    const folder = await claimRunDirectory({ directory: request.directory, note: reporter.note });
    await checkFreePorts(request.plan.ports);
    folder.begin({ broker: brokerUrlOf(request.plan), cluster: request.plan.cluster });
    return await superviseRun({ request, reporter, signals, engine, folder, startedAt });
  } finally {
    reporter.close();
    signals.ignore();
  }
}

interface Run {
  readonly request: UpRequest;
  readonly reporter: Reporter;
  readonly signals: StopSignals;
  readonly engine: Engine;
  readonly folder: RunDirectory;
  readonly startedAt: number;
}

/** Returns the exit code. */
async function superviseRun(run: Run): Promise<number> {
  const { reporter, signals, folder } = run;
  const { plan } = run.request;
  const broker = createBrokerClient({
    brokers: [plan.broker.address],
    timeoutMs: BROKER_TIMEOUT_MS,
  });
  const inspector = new Inspector(broker);
  let isReady = false;
  const supervisor: Supervisor = new Supervisor(folder, (child) => {
    if (isReady) reporter.event(exitEvent(child, supervisor.children, plan));
  });
  const killAll = (): void => supervisor.killAll();
  signals.onFurther(killAll);
  // The last resort, for a fault of this program: by then nothing can be waited for.
  process.once('exit', killAll);
  const over = new AbortController();
  const signal = AbortSignal.any([signals.abort, over.signal]);
  try {
    const tour = await Promise.race([
      keepRunning(run, { supervisor, broker, inspector, signal }, () => {
        isReady = true;
      }),
      signals.first.then(() => null),
    ]);
    const reason = tour === null ? await signals.first : 'the tour is over';
    if (isReady) reporter.event({ event: 'stopping', reason });
    return tour === null || tour.complaint === null ? 0 : 1;
  } finally {
    // After a failure too: whatever still waits for the cluster waits in vain.
    over.abort();
    inspector.close();
    await supervisor.stop();
    await broker.close();
    process.off('exit', killAll);
  }
}

interface RunningParts {
  readonly supervisor: Supervisor;
  readonly broker: BrokerClient;
  readonly inspector: Inspector;
  /** Aborted when the run is over, for whatever reason. */
  readonly signal: AbortSignal;
}

/** Returns what clients saw on the tour; null: there was none, or it was interrupted. */
async function keepRunning(
  run: Run,
  parts: RunningParts,
  onReady: () => void,
): Promise<WorkloadReport | null> {
  const { reporter, folder, startedAt } = run;
  const { inspector, signal } = parts;
  const { plan, env } = run.request;
  const deadline = {
    at: startedAt + START_LIMIT_MS,
    limitMs: START_LIMIT_MS,
    signal,
  };
  try {
    const specs = specFactory({ plan, folder, engine: run.engine, env });
    const launched = await launch({ ...parts, plan, specs, deadline, progress: reporter.progress });
    const { proxies } = await inspector.snapshot();
    if (signal.aborted) return null;
    onReady();
    const info = readyInfoOf(plan, launched, {
      engine: `${run.engine.version} (${run.engine.file})`,
      dir: folder.directory,
      pid: process.pid,
      startedInMs: Date.now() - startedAt,
    });
    const members = proxies.filter(({ cluster }) => cluster === plan.cluster);
    reporter.ready(
      info,
      members.map(({ address }) => address),
    );
    const { event: onEvent, look: onLook } = reporter;
    const watch = { inspector, cluster: plan.cluster, signal, onEvent, onLook };
    const watching = watchCluster(watch).then(() => null);
    if (!run.request.isTour) return await watching;
    return await Promise.race([runTour({ ...parts, plan, launched, onEvent }), watching]);
  } catch (error) {
    // Whatever fails while everything is being stopped fails because of that.
    if (!signal.aborted) throw error;
    if (!(error instanceof Error))
      throw new CommandError('INTERRUPTED', 'interrupted', { cause: error });
    return null;
  }
}

function exitEvent(child: Child, all: readonly Child[], plan: ClusterPlan): UpEvent {
  const { spec, pid, end } = child;
  const fields = {
    address: spec.address,
    pid,
    code: end?.code ?? null,
    signal: end?.signal ?? null,
  };
  switch (spec.kind) {
    case 'broker':
      return { event: 'broker-exited', ...fields };
    case 'proxy':
      return { event: 'proxy-exited', ...fields };
    case 'coordinator': {
      const left = all.filter((other) => other.spec.kind === 'coordinator' && other.end === null);
      return { event: 'coordinator-exited', ...fields, left: left.length };
    }
    case 'redis': {
      const owner = plan.proxies.find(({ redis }) => redis.some(({ name }) => name === spec.name));
      return { event: 'redis-exited', ...fields, proxy: owner?.address ?? '' };
    }
  }
}

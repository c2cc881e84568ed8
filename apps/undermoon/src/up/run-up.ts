import type { Server } from 'node:net';

import { watchCluster } from '@undermoon/admin';
import {
  LocalClusterError,
  type LocalCluster,
  type LocalClusterOptions,
  type LocalProcess,
  type ProcessExit,
} from '@undermoon/local-cluster';
import { launchCluster, runTour, type WorkloadReport } from '@undermoon/local-cluster/internal';

import { CommandError } from '../errors.ts';
import { withStopSignals } from '../stop-signals.ts';
import { prepareConnectInfo } from './connect-info.ts';
import type { UpEvent } from './events.ts';
import { serveLauncher } from './launcher-server.ts';
import { createReadyInfo, fetchShape } from './ready-info.ts';
import type { Reporter } from './reporter.ts';

/** The parsed arguments of `undermoon up`. */
export interface UpRequest {
  readonly options: LocalClusterOptions;
  /** Run the tour and exit, instead of running until a signal. */
  readonly isTour: boolean;
  /** Where to keep the backup archives and their key, if anywhere. */
  readonly backupDirectory: string | null;
  /** The archive to be a standby of, if any. */
  readonly standbyLocation: string | null;
  /** The command that runs this CLI. */
  readonly self: string;
}

/** The flag that sets each option which an error message of the launcher may name. */
const FLAGS: Readonly<Record<string, string>> = {
  name: '--cluster',
  shards: '--shards',
  replicas: '--replicas',
  nodes: '--nodes',
  host: '--host',
  secure: '--secure',
  port: '--port',
  brokerPort: '--broker-port',
  directory: '--dir',
  keepData: '--keep',
  spareProxies: '--spare',
  durability: '--durability',
  sharding: '--no-sharding',
  recreateLostShards: '--recreate-lost-shards',
  engine: '--engine',
  modules: '--loadmodule',
};

/** Runs a local cluster until a signal or the end of the tour, and returns the exit code. */
export async function runUp(request: UpRequest, reporter: Reporter): Promise<number> {
  const { options, isTour, backupDirectory, standbyLocation, self } = request;
  const startedAt = Date.now();
  const backup =
    backupDirectory === null
      ? null
      : new (await import('./local-backup.ts')).LocalBackup(backupDirectory);
  const standby =
    standbyLocation === null
      ? null
      : new (await import('./local-standby.ts')).LocalStandby(standbyLocation, options.env);
  return withStopSignals(async ({ signal, forceSignal }) => {
    let cluster: LocalCluster | undefined;
    let launcher: Server | undefined;
    try {
      const launched = await launchCluster({
        ...options,
        preset: 'production',
        metricsPorts: true,
        smokeTest: true,
        signal,
        forceSignal,
        onProgress: reporter.progress,
        onWarning: reporter.note,
        onExit: (process, exit) => cluster && reporter.event(toExitEvent(cluster, process, exit)),
      });
      const { cluster: running, isHealthy } = launched;
      cluster = running;
      launcher = await serveLauncher(cluster, reporter.note);
      await backup?.start(cluster, reporter, signal);
      await standby?.start(cluster, reporter, signal);
      if (signal.aborted) return 0;
      const [proxies, size] = await running.retryTimeouts(() =>
        Promise.all([running.getMembers(), fetchShape(running)]),
      );
      const members = proxies.map(({ address }) => address);
      const files = cluster.credentialFiles;
      const connect = files === null ? null : prepareConnectInfo(cluster, files, self);
      const elapsedMs = Date.now() - startedAt;
      const shape = { ...size, keepsData: options.keepData ?? false, isHealthy };
      const info = createReadyInfo(cluster, shape, connect, backup?.info ?? null, elapsedMs);
      reporter.ready(standby ? { ...info, standbyOf: standby.location } : info, members);
      const report = await watch(cluster, isTour, reporter, signal);
      const reason = report === null ? String(signal.reason) : 'tour finished';
      reporter.event({ event: 'stopping', reason });
      return report === null || report.firstError === null ? 0 : 1;
    } catch (error) {
      if (!(error instanceof LocalClusterError)) throw error;
      if (signal.aborted) return 0;
      const message = error.message.replaceAll(
        /\boptions\.(\w+)(?:: false)?/g,
        (match, option: string) => FLAGS[option] ?? match,
      );
      const code = error.code === 'INVALID_OPTION' ? 'USAGE' : 'FAILED';
      throw new CommandError(code, message, { cause: error });
    } finally {
      launcher?.close();
      await backup?.stop();
      await standby?.stop();
      await cluster?.stop();
      reporter.close();
    }
  });
}

/** Reports events until the signal (returns `null`) or the end of the tour (returns its report). */
async function watch(
  cluster: LocalCluster,
  isTour: boolean,
  reporter: Reporter,
  stopSignal: AbortSignal,
): Promise<WorkloadReport | null> {
  const finished = new AbortController();
  const signal = AbortSignal.any([stopSignal, finished.signal]);
  const watching = watchCluster({
    ...cluster.adminOptions,
    cluster: cluster.name,
    signal,
    onEvent: reporter.event,
    onSnapshot: reporter.snapshot,
  }).then(() => null);
  if (!isTour) return watching;
  try {
    const tour = runTour(cluster, {
      signal,
      onStep: (step) => reporter.event({ event: 'tour-step', cluster: cluster.name, step }),
    });
    const report = await Promise.race([tour, watching]);
    if (report !== null) reporter.event({ event: 'tour-ended', ...report });
    return report;
  } catch (error) {
    if (stopSignal.aborted) return null;
    throw error;
  } finally {
    finished.abort();
  }
}

function toExitEvent(cluster: LocalCluster, process: LocalProcess, exit: ProcessExit): UpEvent {
  const fields = { address: process.address, pid: process.pid, ...exit };
  switch (process.kind) {
    case 'broker':
      return { event: 'broker-exited', ...fields };
    case 'proxy':
      return { event: 'proxy-exited', ...fields };
    case 'coordinator': {
      const left = cluster.coordinators.filter(({ isRunning }) => isRunning).length;
      return { event: 'coordinator-exited', ...fields, left };
    }
    case 'redis': {
      const owner = cluster.proxies.find(({ redis }) => redis.includes(process));
      return { event: 'redis-exited', ...fields, proxy: owner?.address ?? '' };
    }
  }
}

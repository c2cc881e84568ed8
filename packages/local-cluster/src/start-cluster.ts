import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { AdminError, createClusterAccess } from '@undermoon/admin';
import { BrokerClientError } from '@undermoon/broker-api/client';
import { getErrorCode } from '@undermoon/runtime';
import { isLoopbackHost } from '@undermoon/runtime/node';

import { type CredentialFiles, generateCredentials } from './credentials.ts';
import type { Deadline } from './deadline.ts';
import { type Engine, findEngine } from './engine.ts';
import { LocalClusterError } from './errors.ts';
import {
  checkKeptOptions,
  createKeptCluster,
  markFirstStart,
  writeKeptCluster,
} from './kept-cluster.ts';
import type { LocalCluster } from './local-cluster.ts';
import { readLogins } from './logins.ts';
import { ManagedProcess, ManagedProxy, type ProcessContext } from './managed-process.ts';
import {
  parseTopology,
  resolveModules,
  resolveSettings,
  type LocalClusterOptions,
} from './options.ts';
import {
  planCluster,
  planProxy,
  type ClusterPlan,
  type PlannedProcess,
  type PlannedProxy,
} from './plan.ts';
import { checkFreePorts, PortReservations } from './ports.ts';
import { createSpecFactory, type SpecFactory } from './process-specs.ts';
import { claimRunDirectory, type RunDirectory } from './run-directory.ts';
import { RunningCluster } from './running-cluster.ts';
import { runSmokeTest, SMOKE_TEST_KEY_COUNT } from './smoke-test.ts';
import { Supervisor } from './supervisor.ts';

/**
 * Starts a broker, coordinators, proxies and Redis servers as child processes, creates a cluster, and
 * resolves when every slot is served and every replica is in sync. By default, the cluster has two
 * shards with one replica each, and uses free ports and a temporary directory. The processes are
 * killed and that directory is removed if this process exits, even by SIGKILL.
 * @throws LocalClusterError if the start fails or is aborted, with code NO_ENGINE if no Redis or Valkey server is
 * installed. Nothing is left running.
 */
export async function startCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  return (await launchCluster(options)).cluster;
}

/** Like `startCluster`, but also tells whether a resumed cluster has become healthy. */
export async function launchCluster(
  options: LocalClusterOptions,
): Promise<{ readonly cluster: RunningCluster; readonly isHealthy: boolean }> {
  const cleanups: Cleanup[] = [];
  const release = async (): Promise<void> => {
    for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
  };
  let cluster: RunningCluster | undefined;
  try {
    const prepared = await prepare(options, cleanups);
    const { plan, directory, engine, specs, brokerUrl, credentialFiles } = prepared;
    const logins = readLogins(brokerUrl, options.settings ?? {}, credentialFiles);
    const supervisor = supervise(directory, options, cleanups);
    // Until the cluster is ready, the exit of any process fails the start at once.
    const failure = new AbortController();
    let isReady = false;
    const context: ProcessContext = {
      supervisor,
      access: createClusterAccess(logins.adminOptions).servers,
      keepData: options.keepData ?? false,
      timeoutMs: options.timeoutMs,
      onExit: (process, child, exit) =>
        isReady ? options.onExit?.(process, exit) : failure.abort(child.createExitError()),
    };
    const count = plan.proxies.length;
    const servers = count * plan.serversPerProxy;
    options.onProgress?.(`starting ${servers} Redis servers, ${count} proxies and the broker`);
    const proxies = plan.proxies.map((planned) => spawnHost(planned, specs, context));
    const coordinators: ManagedProcess[] = [];
    const signals = [failure.signal, supervisor.signal, options.signal];
    const deadline = supervisor.createDeadline(context);
    // A broker that already knows the hosts would report them as down while they start.
    if (prepared.isResumed) await raceSignals(signals, waitUntilListening(proxies, deadline));
    const broker = new ManagedProcess(context, specs.broker());
    await raceSignals(
      signals,
      Promise.all([broker.waitUntilListening(deadline), waitUntilListening(proxies, deadline)]),
    );

    for (const planned of plan.coordinators) {
      coordinators.push(new ManagedProcess(context, specs.coordinator(planned)));
    }
    cluster = new RunningCluster({
      name: plan.cluster,
      host: plan.host,
      brokerUrl,
      credentialFiles,
      ...logins,
      directory: directory.path,
      engine,
      broker,
      coordinators,
      proxies,
      serversPerProxy: plan.serversPerProxy,
      createDeadline: (wait) => supervisor.createDeadline(wait),
      startHosts: (hostCount) => startHosts(hostCount, proxies, prepared, context),
      release,
    });
    const ready = prepared.isResumed
      ? resumeCluster(cluster, coordinators, options, deadline)
      : formCluster(cluster, plan, coordinators, options, deadline).then(() => true);
    const isHealthy = await raceSignals(signals, ready);
    prepared.keep();
    isReady = true;
    return { cluster, isHealthy };
  } catch (error) {
    if (cluster && options.directory === undefined) addLogTails(error, cluster);
    await (cluster?.stop() ?? release());
    throw error;
  }
}

/** The logs are about to be deleted with the temporary directory. */
function addLogTails(error: unknown, cluster: RunningCluster): void {
  if (error instanceof LocalClusterError && error.code === 'NOT_READY')
    error.message += `\n${cluster.formatLogTails()}`;
}

type Cleanup = () => void | Promise<void>;

interface Prepared {
  readonly plan: ClusterPlan;
  readonly directory: RunDirectory;
  readonly engine: Engine;
  readonly credentialFiles: CredentialFiles | null;
  /** The directory has the cluster of an earlier run. */
  readonly isResumed: boolean;
  readonly specs: SpecFactory;
  readonly brokerUrl: string;
  /** Records the plan, with `keepData`. */
  readonly keep: () => void;
  /** Plans a further host on free ports. */
  readonly planHost: (index: number) => Promise<PlannedProxy>;
}

/** Validates the options and acquires the ports, the directory and the credentials. */
async function prepare(options: LocalClusterOptions, cleanups: Cleanup[]): Promise<Prepared> {
  // oxlint-disable-next-line node/no-process-env -- the same default as child_process.spawn
  const { env = process.env, onWarning = () => undefined } = options;
  const topology = parseTopology(options);
  const settings = resolveSettings(options);
  const modules = resolveModules(options);
  const { host } = topology;
  const hasTls = options.secure ?? false;
  const ports = new PortReservations(host);
  cleanups.push(() => ports.release());
  const newPlan = await planCluster(topology, (excluded) => ports.reserve(excluded));
  const engine = await findEngine(options.engine, env);
  const root = path.resolve(options.directory ?? mkdtempSync(path.join(tmpdir(), 'undermoon-')));
  if (options.directory === undefined) {
    cleanups.push(() => rmSync(root, { recursive: true, force: true }));
  }
  const directory = await claimRunDirectory({ directory: root, onWarning });
  if (directory.kept !== null) checkKeptOptions(root, directory.kept, options);
  else if (options.keepData) markFirstStart(root);
  const kept = directory.kept ?? createKeptCluster(options, newPlan);
  const { plan } = kept;
  await checkFreePorts(host, plan.fixedPorts, directory.kept !== null);
  const brokerUrl = `${hasTls ? 'https' : 'http'}://${plan.broker.address}`;
  directory.begin({ broker: brokerUrl, cluster: plan.cluster });
  cleanups.push(() => directory.release());
  const credentialFiles =
    hasTls || !isLoopbackHost(host)
      ? await generateCredentials(directory.credentials, { host, hasTls, onWarning })
      : null;
  if (options.signal?.aborted || options.forceSignal?.aborted) throw createAbortError();
  const specs = createSpecFactory({
    plan,
    directory,
    engine,
    settings,
    modules,
    credentialFiles,
    env,
  });
  const fixed = new Set(plan.fixedPorts.map(({ port }) => port));
  const proxies = [...plan.proxies];
  const keep = (): void => {
    if (options.keepData) writeKeptCluster(root, { ...kept, plan: { ...plan, proxies } });
  };
  const planHost: Prepared['planHost'] = async (index) => {
    const proxy = await planProxy(topology, index, () => ports.reserve(fixed));
    proxies.push(proxy);
    keep();
    return proxy;
  };
  const isResumed = directory.kept !== null;
  return { isResumed, plan, directory, engine, specs, brokerUrl, credentialFiles, keep, planHost };
}

function supervise(
  directory: RunDirectory,
  { forceSignal, directory: keptDirectory }: LocalClusterOptions,
  cleanups: Cleanup[],
): Supervisor {
  const isTemporary = keptDirectory === undefined;
  const supervisor = new Supervisor(directory, isTemporary);
  const killAll = (): void => supervisor.killAll();
  forceSignal?.addEventListener('abort', killAll);
  cleanups.push(async () => {
    // The data is about to be deleted, so a graceful shutdown would only take longer.
    if (isTemporary) killAll();
    await supervisor.stop();
    forceSignal?.removeEventListener('abort', killAll);
  });
  return supervisor;
}

function spawnHost(
  planned: PlannedProxy,
  specs: SpecFactory,
  context: ProcessContext,
): ManagedProxy {
  const spawn = (server: PlannedProcess): ManagedProcess =>
    new ManagedProcess(context, specs.redis(server));
  const [first, ...others] = planned.redis;
  const redis = [spawn(first), ...others.map(spawn)] as const;
  return new ManagedProxy(context, specs.proxy(planned), planned, redis);
}

/** Starts `count` more hosts, appends them to `proxies`, and returns them once they listen. */
async function startHosts(
  count: number,
  proxies: ManagedProxy[],
  { specs, planHost }: Prepared,
  context: ProcessContext,
): Promise<ManagedProxy[]> {
  const first = proxies.length;
  while (proxies.length < first + count) {
    proxies.push(spawnHost(await planHost(proxies.length), specs, context));
  }
  const started = proxies.slice(first);
  await waitUntilListening(started, context.supervisor.createDeadline(context));
  return started;
}

async function waitUntilListening(
  proxies: readonly ManagedProxy[],
  deadline: Deadline,
): Promise<void> {
  const processes = proxies.flatMap((proxy) => [proxy, ...proxy.redis]);
  await Promise.all(processes.map((process) => process.waitUntilListening(deadline)));
}

async function formCluster(
  cluster: RunningCluster,
  plan: ClusterPlan,
  coordinators: readonly ManagedProcess[],
  { onProgress, smokeTest = false, ...options }: LocalClusterOptions,
  deadline: Deadline,
): Promise<void> {
  onProgress?.('registering the proxies and creating the cluster');
  await register(cluster, plan, options, deadline);
  await Promise.all(coordinators.map((each) => each.waitUntilListening(deadline)));
  if (plan.memberCount === 0) return;
  onProgress?.('waiting until every slot is served and every replica is in sync');
  await cluster.waitForHealth(deadline);
  if (!smokeTest) return;
  onProgress?.(`writing and reading ${SMOKE_TEST_KEY_COUNT} keys`);
  await runSmokeTest(cluster, deadline);
}

/** Returns whether it is healthy. An unhealthy cluster only causes a warning, because it must be running to be repaired. */
async function resumeCluster(
  cluster: RunningCluster,
  coordinators: readonly ManagedProcess[],
  { onProgress, onWarning }: LocalClusterOptions,
  deadline: Deadline,
): Promise<boolean> {
  onProgress?.(`resuming the cluster in ${cluster.directory}`);
  await Promise.all(coordinators.map((each) => each.waitUntilListening(deadline)));
  if ((await cluster.retryTimeouts(() => cluster.getMembers(), deadline)).length === 0) {
    onWarning?.(`cluster ${cluster.name} does not exist; "undermoon cluster create" creates it`);
    return false;
  }
  try {
    await cluster.waitForHealth(deadline);
    return true;
  } catch (error) {
    if (!(error instanceof LocalClusterError && error.code === 'NOT_READY')) throw error;
    onWarning?.(`cluster ${cluster.name} is running, but ${error.message}`);
    return false;
  }
}

async function register(
  cluster: RunningCluster,
  plan: ClusterPlan,
  { durability, sharding }: LocalClusterOptions,
  deadline: Deadline,
): Promise<void> {
  try {
    // The spares come afterwards, so that the broker builds the cluster from the first proxies.
    await cluster.register(cluster.proxies.slice(0, plan.memberCount), deadline);
    const size = 'nodes' in plan.shape ? { nodeNumber: plan.shape.nodes } : plan.shape;
    const { recreateLostShards } = plan;
    const request = { ...size, durability, sharding, recreateLostShards };
    const create = (): Promise<unknown> =>
      cluster.brokerClient.createCluster(plan.cluster, request).catch((error: unknown) => {
        // A request that has timed out may still have taken effect.
        if (getErrorCode(error) !== 'ALREADY_EXISTED') throw error;
      });
    if (plan.memberCount > 0) await cluster.retryTimeouts(create, deadline);
    await cluster.register(cluster.proxies.slice(plan.memberCount), deadline);
  } catch (error) {
    if (!(error instanceof BrokerClientError || error instanceof AdminError)) throw error;
    const message = `the broker did not create the cluster: ${error.message}`;
    throw new LocalClusterError('BROKER', message, { cause: error });
  }
}

/** Waits for `work`, but rejects as soon as one of the signals is aborted. */
function raceSignals<T>(
  signals: readonly (AbortSignal | undefined)[],
  work: Promise<T>,
): Promise<T> {
  const signal = AbortSignal.any(signals.filter((each) => each !== undefined));
  return new Promise((resolve, reject) => {
    const abort = (): void =>
      reject(signal.reason instanceof LocalClusterError ? signal.reason : createAbortError());
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort);
    void work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

function createAbortError(): LocalClusterError {
  return new LocalClusterError('INTERRUPTED', 'the start of the cluster was aborted');
}

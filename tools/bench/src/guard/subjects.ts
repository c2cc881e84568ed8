// Starts the proxies that the guard counts, with everything that they talk to.
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { requireDefined } from '@undermoon/runtime';
import { hasSlot, keySlot } from '@undermoon/slots';
import { findEngine, onProcessExit } from '@undermoon/testkit';
import { findInPath } from '../find-program.ts';
import { assignCores } from '../machine.ts';
import { parsePort } from '../masters.ts';
import { MIX_SHARDS } from '../mix/mix-rows.ts';
import { proxyFile } from '../programs.ts';
import { startUndermoon } from '../proxy-target.ts';
import { sendRedisCommand } from '../redis-command.ts';
import { preload, startRedisInstance } from '../redis-target.ts';
import { importClusterTools } from '../shard-target.ts';
import { PRELOADED } from '../workloads.ts';
import type { SubjectName } from './guard-workloads.ts';

/** A proxy under callgrind. Time has stopped for it and for its peers. */
export interface Subject {
  readonly pid: number;
  readonly peerPids: readonly number[];
  readonly port: number;
  readonly standalonePort: number;
  /** The preloaded keys, and those of them that `port` serves. */
  readonly keys: readonly string[];
  readonly ownKeys: readonly string[];
}

interface Hook {
  readonly env: Readonly<Record<string, string>>;
  readPid(): number;
}

const SHARDS = 3;
const MANY_SHARDS = 8;
const KEY_COUNT = 1000;
const KEYS = Array.from({ length: KEY_COUNT }, (_, i) => `v64:${`${i}`.padStart(12, '0')}`);
/** A proxy under callgrind is slow to start, and more so on a busy machine. */
const PATIENCE_MS = 300_000;
/** Time must stop while the leases are valid. A longer one delays the start. */
const LEASE_MS = 5000;
/** Samples are random, and their budget is per second instead of per request. */
const KEY_SAMPLES = 0;

/** Starts the programs of a built checkout. `stack` stops them. */
export function startSubject(
  name: SubjectName,
  checkout: string,
  stack: AsyncDisposableStack,
): Promise<Subject> {
  const folder = stack.use(mkdtempDisposableSync(path.join(tmpdir(), 'undermoon-guard-')));
  const pidFile = path.join(folder.path, 'pid');
  const env = {
    NODE_OPTIONS: `--import=${new URL('proxy-hook.mjs', import.meta.url).href}`,
    GUARD_PID_FILE: pidFile,
    GUARD_VALGRIND: requireDefined(findInPath('valgrind') ?? undefined),
  };
  const hook = { env, readPid: () => Number(readFileSync(pidFile, 'latin1')) };
  if (name === 'upstream') return startUpstream(checkout, hook, stack);
  return startMember(checkout, name === 'eight-shards' ? MANY_SHARDS : SHARDS, hook, stack);
}

async function startMember(
  checkout: string,
  shards: number,
  hook: Hook,
  stack: AsyncDisposableStack,
): Promise<Subject> {
  const { startCluster, untilHealthy } = await importClusterTools(checkout);
  const timeout = { failure_timeout_ms: PATIENCE_MS };
  const cluster = await startCluster({
    shards,
    replicas: 1,
    spareProxies: 0,
    preset: 'production',
    coordinators: 1,
    engine: findEngine().path,
    env: { ...process.env, ...hook.env },
    timeoutMs: PATIENCE_MS,
    settings: {
      proxy: { key_samples_per_second: KEY_SAMPLES },
      broker: timeout,
      coordinator: { ...timeout, proxy_timeout: 60, lease_ms: LEASE_MS },
    },
  });
  // A process that is stopped, or has no timers, cannot shut down by itself.
  const killAll = (): Promise<unknown> => Promise.all(cluster.processes.map((one) => one.kill()));
  stack.defer(onProcessExit(() => void killAll()));
  stack.defer(() => killAll().then(() => cluster.stop()));
  const proxy = requireDefined(cluster.proxies.find(({ pid }) => pid === hook.readPid()));
  const { nodes } = requireDefined((await cluster.brokerClient.cluster(cluster.name)) ?? undefined);
  const masters = nodes.filter(({ slots }) => slots.length > 0);
  for (const { address } of masters)
    await preload(parsePort(address), KEY_COUNT, PRELOADED.slice(0, 1));
  const standalonePort = parsePort(proxy.standaloneAddress);
  // The first command across shards may have to wait for one of them, which takes a timer.
  if (shards === MANY_SHARDS)
    await sendRedisCommand(standalonePort, 'MSET', ...KEYS.flatMap((key) => [`first:${key}`, '']));
  await untilHealthy(cluster, PATIENCE_MS);
  const own = masters.find(({ proxyAddress }) => proxyAddress === proxy.address);
  const ranges = requireDefined(own).slots.flatMap((one) => one.ranges);
  const dataPlane = cluster.proxies.flatMap((one) => [one, ...one.redis]);
  for (const one of cluster.processes) if (!dataPlane.includes(one)) one.pause();
  for (const { pid } of cluster.proxies) process.kill(pid, 'SIGUSR2');
  return {
    pid: proxy.pid,
    peerPids: dataPlane.filter((one) => one !== proxy).map(({ pid }) => pid),
    port: proxy.port,
    standalonePort,
    keys: KEYS,
    ownKeys: KEYS.filter((key) => hasSlot(ranges, keySlot(key))),
  };
}

async function startUpstream(
  checkout: string,
  hook: Hook,
  stack: AsyncDisposableStack,
): Promise<Subject> {
  const cores = assignCores('free').proxy;
  const servers = [];
  for (let i = 0; i < MIX_SHARDS; i++)
    servers.push(
      stack.adopt(await startRedisInstance({ cores, keyCount: KEY_COUNT }), (one) => one.stop()),
    );
  const proxy = await startUndermoon({
    program: proxyFile(checkout),
    cores,
    redisPorts: servers.map(({ port }) => port),
    isUpstream: true,
    args: ['--key-samples-per-second', `${KEY_SAMPLES}`],
    env: hook.env,
    readyTimeoutMs: PATIENCE_MS,
  });
  stack.defer(() => proxy.stop());
  process.kill(proxy.process.pid, 'SIGUSR2');
  return {
    pid: proxy.process.pid,
    peerPids: servers.map((server) => server.process.pid),
    port: proxy.port,
    standalonePort: proxy.port,
    keys: KEYS,
    ownKeys: KEYS,
  };
}

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  DEFAULT_CLUSTER_CONFIG,
  encodeSetCluster,
  EPOCH_ZERO,
  getControlPort,
  nextEpoch,
  NO_TAG,
  parseClusterName,
  parseNodeAddress,
  type NodeAddress,
  type SetCluster,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { freePort, RawClient, type TestTls, until } from '@undermoon/testkit';
import { startProcess, type MeasuredProcess } from './measured-process.ts';
import { nutcrackerConfig, type Pool } from './nutcracker-config.ts';
import { sendAll, waitForReply } from './redis-command.ts';
import type { Target } from './targets.ts';

/** A proxy counts as started when it returns a value for this key. */
export const PROBE_KEY = 'v64:000000000000';

/** A running proxy in front of Redis servers. */
export interface ProxyInstance {
  readonly port: number;
  readonly process: MeasuredProcess;
  /** Time from spawning the process until it served its first request. */
  readonly startMs: number;
  stop(): Promise<void>;
}

export interface ProxyPlan extends Pick<
  Target,
  'threads' | 'isStandalone' | 'isUpstream' | 'plugin'
> {
  readonly cores: string;
  readonly redisPorts: readonly number[];
  /** Path of the executable. */
  readonly program: string;
  /** The certificate for TLS clients. */
  readonly tls?: TestTls | undefined;
  /** Node.js flags for undermoon-proxy. Default: none. */
  readonly nodeFlags?: readonly string[];
  /** Additional arguments for undermoon-proxy. Default: none. */
  readonly args?: readonly string[];
  /** Default: none. */
  readonly controlPassword?: string;
  /** A command that succeeds once undermoon-proxy is ready. Default: a GET of PROBE_KEY. */
  readonly probe?: readonly string[];
  /** Additional environment variables for undermoon-proxy. */
  readonly env?: Readonly<Record<string, string>>;
  /** How long undermoon-proxy may take to serve in upstream mode. Default: 15 seconds. */
  readonly readyTimeoutMs?: number;
  /** See `ProcessPlan`; default: false. */
  readonly hasChannel?: boolean;
}

/** Starts undermoon-proxy, with its defaults, and makes it the only member of a cluster. */
export async function startUndermoon(plan: ProxyPlan): Promise<ProxyInstance> {
  const clusterPort = await freePort();
  const { isStandalone = false, controlPassword, probe } = plan;
  const port = isStandalone ? await freePort() : clusterPort;
  const controlPort = controlPassword === undefined ? clusterPort : getControlPort(clusterPort);
  const address = `127.0.0.1:${clusterPort}`;
  const start = async (folder: string): Promise<MeasuredProcess> => {
    const { program, cores, threads = 1, nodeFlags = [], hasChannel = false } = plan;
    const args = [...nodeFlags, program, '--address', address, '--clients-max', '20000'];
    // Pass these flags only when needed, because older builds may not support them.
    if (isStandalone) args.push('--standalone-address', `127.0.0.1:${port}`);
    if (threads > 1) args.push('--thread-number', `${threads}`);
    const urls = plan.redisPorts.map((redisPort) => `redis://127.0.0.1:${redisPort}`);
    if (plan.isUpstream === true) args.push('--upstream', urls.join(','));
    if (plan.plugin !== undefined) {
      const file = path.join(folder, 'plugin.mjs');
      writeFileSync(file, plan.plugin);
      args.push('--plugin', file);
    }
    if (plan.tls !== undefined) {
      const { certFile, keyFile } = plan.tls.options;
      // The setup uses plaintext. The mode makes no difference to a TLS connection.
      args.push('--tls-mode', 'allow', '--tls-cert-file', certFile, '--tls-key-file', keyFile);
    }
    if (controlPassword !== undefined) args.push('--control-password', controlPassword);
    args.push(...(plan.args ?? []));
    const server = startProcess({
      command: process.execPath,
      args,
      cores,
      cwd: folder,
      env: plan.env,
      hasChannel,
    });
    if (plan.isUpstream === true) {
      await waitForReply(port, server, ['PING'], undefined, plan.readyTimeoutMs);
      return server;
    }
    const metadataArgs = encodeSetCluster(buildMetadata(plan.redisPorts), { compress: false });
    const setCluster = ['UMCTL', 'SETCLUSTER', ...metadataArgs];
    const login = controlPassword === undefined ? null : ['AUTH', 'undermoon', controlPassword];
    await waitForReply(controlPort, server, login ?? setCluster);
    if (login !== null) await sendAll({ port: controlPort }, [login, setCluster]);
    return server;
  };
  return startProxy(port, start, probe && ((server) => waitForReply(port, server, probe)));
}

/** Starts nutcracker with one pool. */
export async function startNutcracker(
  plan: ProxyPlan & Pick<Pool, 'isKetama'>,
): Promise<ProxyInstance> {
  const port = await freePort();
  return startProxy(port, async (folder) => {
    const file = path.join(folder, 'nutcracker.yml');
    writeFileSync(file, nutcrackerConfig({ ...plan, port }));
    const statsPort = await freePort();
    const args = ['--conf-file', file, '--stats-addr', '127.0.0.1', '--stats-port', `${statsPort}`];
    // The Debian build logs to a system file by default.
    args.push('--output', path.join(folder, 'log'));
    return startProcess({ command: plan.program, args, cores: plan.cores, cwd: folder });
  });
}

/** Starts stunnel in front of the first Redis server. */
export async function startStunnel(plan: ProxyPlan): Promise<ProxyInstance> {
  const { program, cores, redisPorts, tls } = plan;
  if (tls === undefined) throw new Error('stunnel needs a certificate');
  const port = await freePort();
  const config = `foreground = quiet
syslog = no
pid =
socket = l:TCP_NODELAY=1
socket = r:TCP_NODELAY=1
[redis]
accept = 127.0.0.1:${port}
connect = 127.0.0.1:${redisPorts[0]}
cert = ${tls.options.certFile}
key = ${tls.options.keyFile}
`;
  const start = (folder: string): MeasuredProcess => {
    const file = path.join(folder, 'stunnel.conf');
    writeFileSync(file, config);
    return startProcess({ command: program, args: [file], cores });
  };
  return startProxy(port, start, async () => {
    const connect = () => RawClient.connectTls({ port }, { ca: tls.ca });
    await (await until('stunnel listens', connect, { timeoutMs: 15_000 })).close();
  });
}

async function startProxy(
  port: number,
  start: (folder: string) => MeasuredProcess | Promise<MeasuredProcess>,
  waitUntilReady = (server: MeasuredProcess) =>
    waitForReply(port, server, ['GET', PROBE_KEY], (text) => text !== ''),
): Promise<ProxyInstance> {
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-proxy-'));
  const startedAt = performance.now();
  const server = await start(folder);
  const stop = async (): Promise<void> => {
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    await waitUntilReady(server);
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, process: server, startMs: performance.now() - startedAt, stop };
}

/** Builds metadata that divides all slots evenly among the local servers. */
function buildMetadata(redisPorts: readonly number[]): SetCluster {
  const share = SLOT_COUNT / redisPorts.length;
  return {
    epoch: nextEpoch(EPOCH_ZERO),
    force: false,
    clusterName: requireValue(parseClusterName('bench')),
    local: redisPorts.map((redisPort, index) => ({
      address: localAddress(redisPort),
      slots: [{ ranges: [[index * share, (index + 1) * share - 1]], tag: NO_TAG }],
    })),
    peers: [],
    replicas: null,
    config: DEFAULT_CLUSTER_CONFIG,
    configWarning: null,
  };
}

function localAddress(port: number): NodeAddress {
  return requireValue(parseNodeAddress(`127.0.0.1:${port}`));
}

function requireValue<T>(value: T | null): T {
  if (value === null) throw new TypeError('invalid benchmark constant');
  return value;
}

// The edge of the package: every effect and every observation outside this process. Tests replace it.
import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, realpathSync } from 'node:fs';
import { open, statfs } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { availableParallelism, networkInterfaces, totalmem } from 'node:os';
import { dirname, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { AdminOptions } from '@undermoon/admin';
import { EtcdClient } from '@undermoon/broker-core/etcd';
import { getAddressHost, getAddressPort } from '@undermoon/cluster-meta';
import { RedisControlClient, type RedisControlClientOptions } from '@undermoon/resp/node';
import { getErrorMessage, type TlsOptions } from '@undermoon/runtime';
import { FILE_MODE, listEngines, probeEngine, TlsContext } from '@undermoon/runtime/node';
import type { Engine } from '@undermoon/runtime/node';
import { Agent, request } from 'undici';

import { findRelease, type Release } from './find-release.ts';
import { fetchPayload, shakeHands, type FetchedPayload } from './join-token.ts';
import { HIDDEN_PATH } from './sandbox.ts';

const ETCD_TIMEOUT_MS = 2000;
const REDIS_TIMEOUTS = { connectTimeoutMs: 5000, commandTimeoutMs: 10_000 };
const HEALTH_TIMEOUT_MS = 10_000;
const PROBE_TIMEOUT_MS = 30_000;
/** The time limit of `tryConnect`. It allows for the retransmission of one lost SYN. */
const CONNECT_TIMEOUT_MS = 2500;
/** The types in statfs(2) of NFS, CIFS, SMB2, Ceph, Lustre and FUSE, which has GlusterFS, sshfs and mounted buckets. */
const NETWORK_FILE_SYSTEMS = new Set([
  0x69_69, 0xff_53_4d_42, 0xfe_53_4d_42, 0xc3_64_00, 0x0b_d0_0b_d0, 0x65_73_55_46,
]);
const NOBODY = 65_534;

export type Etcd = Pick<
  EtcdClient,
  | 'getPrefix'
  | 'put'
  | 'delete'
  | 'claim'
  | 'grantLease'
  | 'keepAlive'
  | 'revokeLease'
  | 'getStatus'
  | 'listMembers'
  | 'addLearner'
  | 'promoteMember'
  | 'updateMember'
  | 'removeMember'
  | 'close'
>;

export type RedisTarget = Omit<RedisControlClientOptions, keyof typeof REDIS_TIMEOUTS>;

export interface System {
  /** Precedes the path of every file that is read or written. It is empty on a real machine. */
  readonly rootDirectory: string;
  /** Overrides how the admin library connects. Absent on a real machine. */
  readonly adminOptions?: Pick<AdminOptions, 'dispatcher' | 'tls'>;

  /** Unix milliseconds. */
  now(): number;
  monotonicMs(): number;
  sleep(delayMs: number): Promise<void>;
  /** Calls `callback` at every interval, until the returned function is called. */
  repeat(intervalMs: number, callback: () => void): () => void;

  isRoot(): boolean;
  /** The memory of the machine, or of its container. */
  getMemoryBytes(): number;
  /** The cores that this process may run on. */
  countCores(): number;
  /** The machine's IPv4 addresses, without loopback. */
  listAddresses(): string[];
  /** Checks whether an existing path is stored on another machine. */
  isNetworkMount(path: string): Promise<boolean>;
  isPortFree(address: string, port: number): Promise<boolean>;
  /** Accepts and closes connections at each `host:port`, until the returned function is called. */
  listen(addresses: readonly string[]): Promise<() => void>;
  /** Opens and closes a TCP connection to `host:port`. Returns why that failed, or `null`. */
  tryConnect(address: string): Promise<string | null>;
  /** Returns the function that unlocks, or `null` if the file is locked. The lock also ends with the process. */
  tryLock(file: string): Promise<(() => Promise<void>) | null>;

  /** Runs a program in `/`, by default with only `PATH` set. Rejects, with its stderr in the message, unless it exits with 0. */
  run(file: string, args: readonly string[], env?: Record<string, string>): Promise<unknown>;
  /** Returns a program's output, or `null` if a service, which is unprivileged and sandboxed, could not start it. */
  runAsService(file: string, args: readonly string[], argv0?: string): string | null;
  /** Identifies the Redis or Valkey server at `file`, or else the first in `PATH`. */
  findEngine(file: string | undefined): Promise<Engine | null>;
  /** Reads the release in `directory`, or else the one whose Node.js runs this process. */
  findRelease(directory: string | undefined): Release | null;

  connectEtcd(endpoints: readonly string[], tls: TlsOptions): Etcd;
  /** Returns the addresses of all members from etcd's peer port, which needs no quorum. */
  fetchEtcdPeers(peerUrl: string, tls: TlsOptions): Promise<string[]>;
  fetchJoinPayload(token: string): Promise<FetchedPayload>;
  /** Returns the subject alternative names of a TLS server's certificate, without verifying it. */
  fetchAltNames(host: string, port: number): Promise<string | undefined>;
  /** Requests `/health` at `host:port`, and rejects unless it succeeds. */
  checkHealth(address: string): Promise<void>;
  /** Sends one command on a new connection, and rejects unless it succeeds. Returns the reply if that is a bulk string. */
  sendCommand(target: RedisTarget, args: readonly string[]): Promise<string | null>;
}

/** The machine that this process runs on. */
export const localSystem: System = {
  rootDirectory: '',
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  sleep: (delayMs) => delay(delayMs),
  repeat(intervalMs, callback) {
    const timer = setInterval(callback, intervalMs);
    return () => clearInterval(timer);
  },

  isRoot: () => process.getuid?.() === 0,
  getMemoryBytes: () => Math.min(totalmem(), process.constrainedMemory() || Infinity),
  countCores: availableParallelism,
  listAddresses: () =>
    Object.values(networkInterfaces())
      .flatMap((entries = []) => entries)
      .flatMap(({ family, internal, address }) => (family === 'IPv4' && !internal ? address : [])),
  isNetworkMount: async (path) => NETWORK_FILE_SYSTEMS.has((await statfs(path)).type),
  async isPortFree(address, port) {
    const server = createServer().listen(port, address);
    const [{ status }] = await Promise.allSettled([once(server, 'listening')]);
    server.close();
    return status === 'fulfilled';
  },
  async listen(addresses) {
    const servers = addresses.map((address) =>
      // Closing with unread data would reset the connection, which looks like a firewall.
      createServer((socket) =>
        socket
          .on('error', () => undefined)
          .resume()
          .end()
          .unref(),
      ).listen(getAddressPort(address), getAddressHost(address)),
    );
    const close = (): void => {
      for (const server of servers) server.close();
    };
    await Promise.all(servers.map((server) => once(server, 'listening'))).catch(
      (error: unknown) => {
        close();
        throw error;
      },
    );
    return close;
  },
  async tryConnect(address) {
    const socket = connect(getAddressPort(address), getAddressHost(address));
    socket.setTimeout(CONNECT_TIMEOUT_MS, () => socket.destroy(new Error('connect ETIMEDOUT')));
    const problem = await once(socket, 'connect').then(() => null, getErrorMessage);
    socket.destroy();
    return problem;
  },
  async tryLock(file) {
    const handle = await open(file, 'w', FILE_MODE);
    // The lock belongs to the open file, so it outlives the child.
    const { status, error } = spawnSync('flock', ['--nonblock', '0'], { stdio: [handle.fd] });
    if (status === 0) return () => handle.close();
    await handle.close();
    if (error !== undefined) throw error;
    return null;
  },

  run: (file, args, env = { PATH: getSearchPath() }) =>
    promisify(execFile)(file, args, { env, cwd: '/' }),
  runAsService(file, args, argv0 = file) {
    if (!existsSync(file) || HIDDEN_PATH.test(file) || HIDDEN_PATH.test(realpathSync(file)))
      return null;
    const { error, stdout } = spawnSync(file, args, {
      ...(localSystem.isRoot() && { uid: NOBODY, gid: NOBODY }),
      argv0,
      cwd: '/',
      timeout: PROBE_TIMEOUT_MS,
      encoding: 'utf8',
    });
    return error === undefined ? stdout : null;
  },
  async findEngine(file) {
    if (file !== undefined) return probeEngine(resolve(file));
    for await (const engine of listEngines(getSearchPath())) return engine;
    return null;
  },
  findRelease: (directory = dirname(process.execPath)) => findRelease(directory),

  connectEtcd: (endpoints, tls) => new EtcdClient({ endpoints, tls, timeoutMs: ETCD_TIMEOUT_MS }),
  async fetchEtcdPeers(peerUrl, tls) {
    const { secureContext } = new TlsContext(tls).connectOptions;
    const dispatcher = new Agent({ connect: { secureContext }, allowH2: false });
    try {
      const { body } = await request(`${peerUrl}/members`, { dispatcher });
      const members = (await body.text()).match(/(?<="peerURLs":\["https:\/\/)[\d.]+/g);
      if (members === null) throw new Error('it lists no members');
      return members;
    } finally {
      await dispatcher.destroy();
    }
  },
  fetchJoinPayload: fetchPayload,
  fetchAltNames: async (host, port) => (await shakeHands(host, port)).certificate.subjectaltname,
  async checkHealth(address) {
    const signal = AbortSignal.timeout(HEALTH_TIMEOUT_MS);
    const response = await fetch(`http://${address}/health`, { signal });
    const body = await response.text();
    if (!response.ok) throw new Error(`${address}: ${body}`);
  },
  async sendCommand(target, args) {
    const client = new RedisControlClient({ ...REDIS_TIMEOUTS, ...target });
    const reply = await client.call(args);
    client.destroy();
    if (!reply.ok) throw new Error(`${target.address}: ${reply.message}`);
    return reply.value.type === 'bulk' ? (reply.value.value?.toString() ?? null) : null;
  },
};

/** Returns `PATH` with the sbin directories. `su` and cron leave the sbin directories out of `PATH`. */
export function getSearchPath(): string {
  // oxlint-disable-next-line node/no-process-env -- programs are found as the operator's shell would find them
  return `${process.env['PATH'] ?? '/usr/bin:/bin'}:/usr/sbin:/sbin`;
}

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { deriveRedisSettings, formatRedisFlags } from '@undermoon/cluster-meta';
import type { TlsFiles } from './certificates.ts';
import { engineAt, findEngine, type Engine } from './engine.ts';
import { onProcessExit } from './exit-cleanup.ts';
import { freePort } from './free-port.ts';
import { pingRedis } from './ping-redis.ts';
import { killProcessGroup } from './process-group.ts';

const ATTEMPTS_MAX = 5;
const READY_LINE = 'Ready to accept connections';
const SENTINEL_READY_LINE = 'Sentinel ID is';
const LOG_CHARS_MAX = 64 * 1024;

export interface RedisServerOptions {
  /** Defaults to a free port. */
  readonly port?: number;
  /** Path of the server binary. Defaults to the result of `findEngine`. */
  readonly engine?: string;
  /** Listen on a unix socket too. */
  readonly unixSocket?: boolean;
  readonly requirepass?: string;
  /** Makes the port TLS-only, with client certificates and `tls-replication yes`. Needs all three files. */
  readonly tls?: TlsFiles | undefined;
  /** The master to replicate; its password is `masterauth`. */
  readonly replicaOf?: { readonly host?: string; readonly port: number };
  readonly masterauth?: string;
  /** Starts a Sentinel with these configuration lines, such as `sentinel monitor main 127.0.0.1 6379 2`. */
  readonly sentinel?: readonly string[];
  /** The lines of a configuration file. By default, the server has none. */
  readonly config?: readonly string[];
  /** The initial lines of `nodes.conf`, for a server in cluster mode. */
  readonly clusterNodes?: readonly string[];
  /** Additional command-line arguments, such as `['--appendonly', 'yes']`. */
  readonly args?: readonly string[];
  readonly readyTimeoutMs?: number;
}

/** A Redis server process with its data in a temporary directory. */
export interface RedisServer {
  readonly host: '127.0.0.1';
  readonly port: number;
  /** "127.0.0.1:port". */
  readonly address: string;
  /** Path of the Unix socket, or `null` if none was requested. */
  readonly unixSocketPath: string | null;
  readonly dataDir: string;
  /** PID of the current or most recent process. */
  readonly pid: number;
  readonly isRunning: boolean;
  /** The tail of the server log. */
  readonly log: string;
  /** Sends a signal. For SIGKILL, SIGTERM and SIGINT, also waits until the process and its forks have exited. */
  kill(signal?: NodeJS.Signals): Promise<void>;
  /** Kills the process if necessary, restarts it with the same port and directory, and waits until it is ready. */
  restart(): Promise<void>;
  /** Kills the process and removes its directory. Idempotent. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Starts a real Redis server and waits until it replies to PING. */
export async function startRedis(options: RedisServerOptions = {}): Promise<RedisServer> {
  const engine = options.engine === undefined ? findEngine() : engineAt(options.engine);
  for (let attempt = 1; ; attempt += 1) {
    const server = new RedisProcess(engine, options, options.port ?? (await freePort()));
    try {
      await server.start();
      return server;
    } catch (error) {
      await server.stop();
      const isPortLost =
        options.port === undefined && /Address already in use|bind:/i.test(server.log);
      if (!isPortLost || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

class RedisProcess implements RedisServer {
  readonly host = '127.0.0.1';
  readonly port: number;
  readonly address: string;
  readonly unixSocketPath: string | null;
  readonly dataDir: string;
  log = '';
  readonly #engine: Engine;
  readonly #options: RedisServerOptions;
  readonly #forgetCleanup: () => void;
  #child: ChildProcess | null = null;
  /** Resolves when the latest process and its forks, which inherit its output pipes, have exited. */
  #closed: Promise<unknown> = Promise.resolve();
  #pid = 0;

  constructor(engine: Engine, options: RedisServerOptions, port: number) {
    this.#engine = engine;
    this.#options = options;
    this.port = port;
    this.address = `127.0.0.1:${port}`;
    this.dataDir = mkdtempSync(path.join(tmpdir(), 'undermoon-redis-'));
    this.unixSocketPath = options.unixSocket ? path.join(this.dataDir, 'redis.sock') : null;
    const config = options.sentinel ?? options.config;
    if (config) writeFileSync(this.#configFile, config.join('\n'));
    if (options.clusterNodes)
      writeFileSync(path.join(this.dataDir, 'nodes.conf'), `${options.clusterNodes.join('\n')}\n`);
    this.#forgetCleanup = onProcessExit(() => {
      killProcessGroup(this.#child?.pid);
      rmSync(this.dataDir, { recursive: true, force: true });
    });
  }

  get pid(): number {
    return this.#pid;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  get #configFile(): string {
    return path.join(this.dataDir, this.#options.sentinel ? 'sentinel.conf' : 'redis.conf');
  }

  async start(): Promise<void> {
    const child = spawn(this.#engine.path, this.#args(), {
      argv0: this.#engine.argv0,
      cwd: this.dataDir,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child = child;
    this.#closed = new Promise((resolve) => child.once('close', resolve));
    this.log = '';
    const keepLog = (text: string): void => {
      this.log = (this.log + text).slice(-LOG_CHARS_MAX);
    };
    child.stdout.setEncoding('utf8').on('data', keepLog);
    child.stderr.setEncoding('utf8').on('data', keepLog);
    const forget = (): void => {
      killProcessGroup(child.pid);
      if (this.#child === child) this.#child = null;
    };
    child.once('exit', forget);
    child.once('error', forget);
    await once(child, 'spawn');
    this.#pid = child.pid ?? 0;
    await this.#ready(child, this.#options.readyTimeoutMs ?? 10_000);
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#child?.kill(signal);
    if (signal === 'SIGKILL' || signal === 'SIGTERM' || signal === 'SIGINT') await this.#closed;
  }

  async restart(): Promise<void> {
    await this.kill('SIGKILL');
    await this.start();
  }

  async stop(): Promise<void> {
    await this.kill('SIGKILL');
    this.#forgetCleanup();
    rmSync(this.dataDir, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #args(): string[] {
    const { requirepass, replicaOf, masterauth, tls, args = [] } = this.#options;
    const settings = ['--port', `${this.port}`, '--bind', '127.0.0.1', '--dir', this.dataDir];
    settings.push(...formatRedisFlags(deriveRedisSettings({ isPersistent: false })));
    if (this.unixSocketPath !== null) settings.push('--unixsocket', this.unixSocketPath);
    if (tls !== undefined) {
      settings.push('--port', '0', '--tls-port', `${this.port}`, '--tls-replication', 'yes');
      settings.push('--tls-cert-file', `${tls.certFile}`, '--tls-key-file', `${tls.keyFile}`);
      settings.push('--tls-ca-cert-file', `${tls.caFile}`);
    }
    if (requirepass !== undefined) settings.push('--requirepass', requirepass);
    if (masterauth !== undefined) settings.push('--masterauth', masterauth);
    if (replicaOf)
      settings.push('--replicaof', `${replicaOf.host ?? '127.0.0.1'} ${replicaOf.port}`);
    const { sentinel, config = sentinel } = this.#options;
    return [
      ...(config ? [this.#configFile] : []),
      ...(sentinel ? ['--sentinel'] : []),
      ...settings,
      ...args,
    ];
  }

  /** Waits for the "ready" log line, then for a reply to PING. */
  async #ready(child: ChildProcess, timeoutMs: number): Promise<void> {
    const stop = new AbortController();
    const timer = setTimeout(() => stop.abort(), timeoutMs);
    try {
      await this.#readyLine(child, stop.signal);
      await pingRedis({
        port: this.port,
        password: this.#options.requirepass,
        tls: this.#options.tls,
        signal: stop.signal,
      });
    } catch (cause) {
      const reason = stop.signal.aborted ? `is not ready after ${timeoutMs} ms` : 'did not start';
      throw new Error(`${this.#engine.path} on ${this.address} ${reason}; its log:\n${this.log}`, {
        cause,
      });
    } finally {
      clearTimeout(timer);
    }
  }

  #readyLine(child: ChildProcess, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const checkLog = (): void => {
        if (!this.log.includes(this.#options.sentinel ? SENTINEL_READY_LINE : READY_LINE)) return;
        child.stdout?.off('data', checkLog);
        resolve();
      };
      child.stdout?.on('data', checkLog);
      // Unlike 'exit', 'close' is emitted only after all output has been read.
      child.once('close', () => reject(new Error('the process ended')));
      signal.addEventListener('abort', () => reject(new Error('timed out')), { once: true });
    });
  }
}

import { Buffer } from 'node:buffer';
import { spawn } from 'node:child_process';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import type { Engine, Watchdog } from '@undermoon/runtime/node';

import type { History } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import { checkEngine, selectEngine } from './engine.ts';
import { withPrivateDirectory } from './private-directory.ts';

/** Selects the scratch server, which replays the backup one shard at a time and needs the memory of one shard. */
export interface ScratchOptions {
  /**
   * The path of a Redis or Valkey server of the archived version or later. Default: `UNDERMOON_ENGINE`, otherwise the
   * first suitable one in `PATH`.
   */
  readonly engine?: string | undefined;
  /**
   * Instead of `engine`, the directory of a running server, such as a sidecar or one with modules. It must share this
   * process's loopback interface and run with `--port 0 --unixsocket <directory>/scratch.sock`, and have at least the
   * `databases` of the archived servers. Its data is deleted.
   */
  readonly scratch?: string | undefined;
  /** Where to keep temporary files, which are not encrypted. Default: `scratch`, otherwise the system's directory. */
  readonly tempDir?: string | undefined;
}

export const SCRATCH_OPTIONS = ['engine', 'scratch', 'tempDir'] as const;

/** The most databases that clients can have, and the proxies' own. */
export const DATABASE_COUNT = 10_001;

const START_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 10;
const CLIENT_NAME = 'undermoon-restore';
const LOG_CHARS_MAX = 500;
const DUMP_FOOTER_BYTES = 10;

export function getTempDir({ tempDir, scratch }: ScratchOptions): string {
  return tempDir ?? scratch ?? tmpdir();
}

/** A connection to a server that listens only on a Unix socket. */
export class ScratchServer {
  readonly socketPath: string;
  readonly #client: RedisControlClient;

  constructor(directory: string) {
    this.socketPath = path.join(directory, 'scratch.sock');
    this.#client = new RedisControlClient({
      address: this.socketPath,
      socketPath: this.socketPath,
      connectTimeoutMs: START_TIMEOUT_MS,
      commandTimeoutMs: Infinity,
    });
  }

  /** Waits until the server listens, or has exited. */
  async connect(
    signal: AbortSignal | undefined,
    hasExited: () => boolean = () => false,
  ): Promise<void> {
    for (const deadline = performance.now() + START_TIMEOUT_MS; ; await delay(POLL_INTERVAL_MS)) {
      signal?.throwIfAborted();
      const result = await this.#client.connect();
      if (result.ok) return;
      if (hasExited() || performance.now() > deadline)
        throw new ScratchError(`is unreachable: ${result.message}`);
    }
  }

  /**
   * Returns a string reply as latin1.
   * @throws BackupError REPLAY for any other reply
   */
  async call(...command: string[]): Promise<string> {
    const reply = await this.#client.request(command);
    if (!reply.ok) throw new ScratchError(`failed to run ${command[0]}: ${reply.message}`);
    const text =
      reply.value.type === 'bulk'
        ? reply.value.value.toString('latin1')
        : getReplyText(reply.value);
    if (text === null) throw new ScratchError(`sent an unexpected reply to ${command[0]}`);
    return text;
  }

  /**
   * Returns an integer reply, or `null` for any other value.
   * @throws BackupError REPLAY for an error reply
   */
  async callInteger(name: string, ...args: (string | Uint8Array)[]): Promise<number | null> {
    const reply = await this.#client.request([name, ...args]);
    if (!reply.ok) throw new ScratchError(`failed to run ${name}: ${reply.message}`);
    return reply.value.type === 'integer' ? Number(reply.value.value) : null;
  }

  /** Returns the names of the search indexes, which are not keys. There are none without a search module. */
  async listIndexes(): Promise<string[]> {
    const reply = await this.#client.request(['FT._LIST']);
    if (reply.ok) return getReplyItems(reply.value).flatMap((item) => getReplyText(item) ?? []);
    if (reply.message.startsWith('ERR unknown command')) return [];
    throw new ScratchError(`failed to run FT._LIST: ${reply.message}`);
  }

  /**
   * Returns the strings of an array reply, or a string reply as the only one.
   * @throws BackupError REPLAY for an error reply
   */
  async callList(name: string, ...args: (string | Uint8Array)[]): Promise<Buffer[]> {
    const reply = await this.#client.request([name, ...args]);
    if (!reply.ok) throw new ScratchError(`failed to run ${name}: ${reply.message}`);
    const items = reply.value.type === 'array' ? reply.value.items : [reply.value];
    return items.flatMap((item) => (item.type === 'bulk' ? [item.value] : []));
  }

  /**
   * Runs commands in a MULTI. Those that fail then are skipped, as always.
   * @throws BackupError REPLAY if the server refuses to queue one
   */
  async transact(commands: readonly (readonly Buffer[])[]): Promise<void> {
    await this.call('MULTI');
    for (const [name, ...args] of commands) await this.callList(String(name), ...args);
    await this.callList('EXEC');
  }

  /** No command reports the version, but every payload ends with it. */
  async fetchRdbVersion(): Promise<number> {
    const payload = await this.call('FUNCTION', 'DUMP');
    return Buffer.from(payload.slice(-DUMP_FOOTER_BYTES), 'latin1').readUInt16LE();
  }

  close(): void {
    this.#client.destroy();
  }
}

/** A failure that the server's log may explain. */
export class ScratchError extends BackupError {
  constructor(problem: string) {
    super('REPLAY', `the scratch server ${problem}`);
  }
}

type Work<T> = (server: ScratchServer) => Promise<T>;

/**
 * Runs `work` with an empty server that can replay the histories, and discards its data afterwards.
 * @throws BackupError REPLAY, FILE, INVALID_ARGUMENT or INTERRUPTED
 */
export async function withScratchServer<T>(
  histories: readonly History[],
  options: ScratchOptions,
  signal: AbortSignal | undefined,
  work: Work<T>,
): Promise<T> {
  const checkedWork: Work<T> = async (server) => {
    checkEngine(histories, parseInfo(await server.call('INFO', 'server')));
    return work(server);
  };
  if (options.engine !== undefined && options.scratch !== undefined)
    throw new BackupError('INVALID_ARGUMENT', 'pass either options.engine or options.scratch');
  try {
    if (options.scratch !== undefined)
      return await useSidecar(options.scratch, signal, checkedWork);
    const engine = await selectEngine(histories, options.engine);
    return await withPrivateDirectory(getTempDir(options), (directory, watchdog) =>
      useChild({ engine, directory, watchdog }, signal, checkedWork),
    );
  } catch (cause) {
    throw signal?.aborted
      ? new BackupError('INTERRUPTED', 'the operation was aborted', { cause })
      : cause;
  }
}

async function useChild<T>(
  { engine, directory, watchdog }: { engine: Engine; directory: string; watchdog: Watchdog },
  signal: AbortSignal | undefined,
  work: Work<T>,
): Promise<T> {
  const server = new ScratchServer(directory);
  const settings = {
    port: '0',
    unixsocket: server.socketPath,
    save: '',
    databases: `${DATABASE_COUNT}`,
    'enable-debug-command': 'yes',
    'crash-log-enabled': 'no',
  };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
  // The server leads a process group, so that its forks are killed with it.
  const child = spawn(engine.file, args, { argv0: engine.argv0, cwd: directory, detached: true });
  if (child.pid !== undefined) watchdog.add(child.pid);
  let log = '';
  const append = (text: Buffer | Error): void => {
    log = (log + String(text)).slice(-LOG_CHARS_MAX);
  };
  for (const output of [child.stdout, child.stderr]) output.on('data', append);
  const closed = new Promise((resolve) => child.on('error', append).on('close', resolve));
  const hasExited = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const kill = (): void => {
    if (child.pid !== undefined && !hasExited()) process.kill(-child.pid, 'SIGKILL');
  };
  signal?.addEventListener('abort', kill);
  try {
    await server.connect(signal, hasExited);
    return await work(server);
  } catch (cause) {
    if (!(cause instanceof ScratchError)) throw cause;
    kill();
    await closed;
    throw new BackupError('REPLAY', `${cause.message}. Its log ends with:\n${log.trim()}`, {
      cause,
    });
  } finally {
    signal?.removeEventListener('abort', kill);
    server.close();
    kill();
    await closed;
  }
}

async function useSidecar<T>(
  directory: string,
  signal: AbortSignal | undefined,
  work: Work<T>,
): Promise<T> {
  const server = new ScratchServer(directory);
  const clear = async (): Promise<void> => {
    await server.call('REPLICAOF', 'NO', 'ONE');
    await server.call('FLUSHALL', 'SYNC');
    await server.call('FUNCTION', 'FLUSH');
    await server.call('CONFIG', 'RESETSTAT');
  };
  try {
    await server.connect(signal);
    if (parseInfo(await server.call('INFO', 'server')).get('tcp_port') !== '0')
      throw new ScratchError(`in ${directory} listens on a TCP port. Start it with "--port 0"`);
    // The client's name is a lock that ends with its connection.
    await server.call('CLIENT', 'SETNAME', CLIENT_NAME);
    if ((await server.call('CLIENT', 'LIST')).split(` name=${CLIENT_NAME} `).length > 2)
      throw new ScratchError(`in ${directory} is in use. Wait for the other operation to end`);
    await clear();
    try {
      return await work(server);
    } finally {
      // A failure to clean up must not hide the reason why the work failed.
      await clear()
        .then(() => server.call('CLIENT', 'SETNAME', ''))
        .catch(() => undefined);
    }
  } finally {
    server.close();
  }
}

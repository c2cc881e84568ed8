import { existsSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';
import { ProxyError } from '../errors.ts';
import { allocateKeyMarks } from '../event-loop/key-marks.ts';
import { allocateOldestCommands } from '../event-loop/oldest-commands.ts';
import { ServerPermits } from '../event-loop/server-permits.ts';
import type { ProxyOptions } from '../options/options.ts';
import { LoopCounters } from '../stats/loop-counters.ts';
import type { LoopOptions } from './loop-messages.ts';
import { LoopThread, type LoopThreadEvents } from './loop-thread.ts';
import type { TransportFactory } from '../sockets/transport.ts';

/** The worker threads of a proxy, and the memory that all event loops share. */
export interface WorkerLoops {
  readonly threads: readonly LoopThread[];
  readonly counters: LoopCounters;
  /** The number of the latest message that workers must handle before further input. See `ControlSignal`. */
  readonly signalWord: Int32Array;
  /** Tells the event loops until when they may use each local server. */
  readonly permits: ServerPermits;
  readonly keyMarks: Int32Array;
  /** The memory of `OldestCommands`. */
  readonly oldestCommands: Float64Array;
}

/**
 * Starts the configured number of threads. If threads are not supported in this environment, logs a warning and
 * returns none.
 */
export async function startThreads(
  options: ProxyOptions,
  transports: TransportFactory,
  events: LoopThreadEvents,
  workerFile?: URL,
): Promise<WorkerLoops> {
  const { threads: loopCount, clock, logger } = options;
  const counters = new LoopCounters(loopCount);
  const signalWord = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const permits = new ServerPermits();
  const keyMarks = allocateKeyMarks();
  const oldestCommands = allocateOldestCommands(loopCount);
  const shared = { counters, signalWord, permits, keyMarks, oldestCommands };
  if (loopCount === 1) return { threads: [], ...shared };
  // Otherwise a terminating thread could close a file descriptor that it does not own. See docs/design/proxy.md#threads.
  if (transports.kind !== 'raw-handle' || !isMainThread) {
    logger.warn(
      { sockets: transports.kind, isMainThread },
      'multiple event loops need raw socket handles and the main thread',
    );
    return { threads: [], ...shared };
  }
  const file = workerFile ?? findLoopWorker();
  const started = await Promise.all(
    Array.from({ length: loopCount - 1 }, (_, i) => {
      const loopIndex = i + 1;
      const boot = {
        options: toLoopOptions(options),
        loopIndex,
        signalWord,
        reportsClients: events.reportsClients,
        permitMemory: permits.memory,
        keyMarks,
        oldestCommands,
        counters: counters.of(loopIndex),
      };
      const plan = { index: loopIndex, file, boot, transports, events, clock, logger };
      return LoopThread.start({ ...plan, authenticator: options.authenticator });
    }),
  );
  const threads = started.filter((thread) => thread !== null);
  if (threads.length === loopCount - 1) return { threads, ...shared };
  logger.warn(
    { threads: loopCount },
    'failed to start threads; falling back to a single event loop',
  );
  await terminateThreads(threads);
  return { threads: [], ...shared };
}

/**
 * Returns the entry point of a worker thread: the TypeScript source or the compiled file, whichever this module is.
 * @throws ProxyError INVALID_OPTION if a bundler has separated this module from that file.
 */
export function findLoopWorker(): URL {
  // A CommonJS bundle has no module URL.
  const base: unknown = import.meta.url;
  if (typeof base === 'string') {
    const file = new URL(base.endsWith('.ts') ? '../loop-worker.ts' : './loop-worker.js', base);
    if (existsSync(file)) return file;
  }
  throw new ProxyError(
    'INVALID_OPTION',
    'threads: cannot find loop-worker.js, probably because the proxy was bundled. Mark @undermoon/proxy-core as external, or set threads to 1.',
  );
}

export async function terminateThreads(threads: readonly LoopThread[]): Promise<void> {
  await Promise.all(threads.map((thread) => thread.end()));
}

function toLoopOptions(options: ProxyOptions): LoopOptions {
  const {
    authenticator: _authenticator,
    secrets: _secrets,
    logger: _logger,
    clock: _clock,
    onShutdown: _shutdown,
    users: _users,
    upstreamCredentials: _credentials,
    ...rest
  } = options;
  return rest;
}

import { isMainThread } from 'node:worker_threads';
import type { ProxyOptions } from '../options/options.ts';
import { LoopCounters } from '../stats/loop-counters.ts';
import type { LoopOptions } from './loop-messages.ts';
import { LOOP_WORKER, LoopThread, type LoopThreadEvents } from './loop-thread.ts';
import type { TransportFactory } from '../sockets/transport.ts';

/** The other event loops of a proxy, and the memory that all loops share. */
export interface ExtraLoops {
  readonly threads: readonly LoopThread[];
  readonly counters: LoopCounters;
  readonly signalWord: Int32Array;
  readonly permitUntil: Float64Array;
}

/**
 * Starts as many threads as the options ask for. If threads do not work here, there are none, and a warning is
 * logged.
 */
export async function startThreads(
  options: ProxyOptions,
  transports: TransportFactory,
  events: LoopThreadEvents,
  file: URL = LOOP_WORKER,
): Promise<ExtraLoops> {
  const { threads: loopCount, logger } = options;
  const counters = new LoopCounters(loopCount);
  const signalWord = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const permitUntil = new Float64Array(new SharedArrayBuffer(2 * Float64Array.BYTES_PER_ELEMENT));
  permitUntil[0] = Infinity;
  const shared = { counters, signalWord, permitUntil };
  if (loopCount === 1) return { threads: [], ...shared };
  // In other cases the end of the thread could close a file descriptor that belongs to somebody else: see
  // docs/decisions/0009.
  if (transports.kind !== 'raw-handle' || !isMainThread) {
    logger.warn(
      { sockets: transports.kind, isMainThread },
      'more than one event loop is not possible',
    );
    return { threads: [], ...shared };
  }
  const started = await Promise.all(
    Array.from({ length: loopCount - 1 }, (_, i) => {
      const loopIndex = i + 1;
      const boot = {
        options: cloneable(options),
        loopIndex,
        signalWord,
        permitUntil,
        counters: counters.of(loopIndex),
      };
      return LoopThread.start({ index: loopIndex, file, boot, transports, events, logger });
    }),
  );
  const threads = started.filter((thread) => thread !== null);
  if (threads.length === loopCount - 1) return { threads, ...shared };
  logger.warn({ threads: loopCount }, 'threads do not work here, one event loop is used');
  await endThreads(threads);
  return { threads: [], ...shared };
}

export async function endThreads(threads: readonly LoopThread[]): Promise<void> {
  await Promise.all(threads.map((thread) => thread.end()));
}

function cloneable(options: ProxyOptions): LoopOptions {
  const {
    logger: _logger,
    clock: _clock,
    onShutdown: _shutdown,
    onFailure: _failure,
    ...rest
  } = options;
  return rest;
}

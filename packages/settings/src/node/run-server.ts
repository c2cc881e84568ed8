import { getErrorMessage, isInstance, type Logger, withDeadline } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { EXIT_CODES } from '../cli/exit-codes.ts';
import type { RunSwitches } from '../flags.ts';

/** The server interface that `runServer` requires. */
export interface RunnableServer {
  /** The configured address, or the bound address once `listen` has resolved. `null` if it opens no port. */
  readonly address: string | null;
  /** Resolves once the server accepts connections. */
  listen(): Promise<unknown>;
  /** Shuts down gracefully, waiting at most `drainTimeoutMs` for work in flight. */
  close(options?: { readonly drainTimeoutMs?: number }): Promise<void>;
  /** Closes all connections immediately. */
  destroy(reason?: Error): void;
}

/** Options of `runServer`. */
export interface RunOptions {
  /** The command's name, for the ready line. */
  readonly name: string;
  readonly server: RunnableServer;
  readonly logger: Logger;
  readonly shutdownTimeoutMs: number;
  readonly switches: RunSwitches;
  /** Resolves with a reason to stop the server without a signal. Rejects on a fatal server error. */
  readonly stopRequested?: Promise<string>;
  /** Returns text to print after the ready line, given the bound address. Not used with `switches.json`. */
  readonly describeNextStep?: ((address: string) => string) | undefined;
}

// Extra time after the drain deadline before `close` is considered stuck.
const CLOSE_GRACE_MS = 1000;

/**
 * Starts a server, prints the ready line on stdout, and runs until SIGTERM, SIGINT, `stopRequested` or (with
 * `exitWithParent`) the end of stdin. It then shuts down gracefully. A second signal or a stuck shutdown destroys
 * the server. Never throws.
 * @returns 0 after a graceful shutdown, or 1 if the server failed or had to be destroyed.
 */
export async function runServer(options: RunOptions): Promise<number> {
  const stops = watchStops(options);
  try {
    const { server, logger } = options;
    const failure = await listen(options, stops.first);
    if (failure !== null) return failure;
    if (server.address !== null) logger.info({ address: server.address }, 'listening');
    printReady(options);
    const reason = await stops.first.catch((error: unknown) => {
      logger.error({ err: error }, 'server failed');
      return null;
    });
    if (reason === null) {
      server.destroy();
      return EXIT_CODES.failure;
    }
    logger.info({ reason }, 'stopping');
    return await stop(options, stops.second);
  } finally {
    stops.unwatch();
  }
}

/** Starts listening, unless a stop request arrives first. Returns `null` on success, otherwise the exit code. */
async function listen(options: RunOptions, stopped: Promise<string>): Promise<number | null> {
  const { server, logger } = options;
  const { address } = server;
  const listening = server.listen().then(() => null);
  try {
    const reason = await Promise.race([listening, stopped]);
    if (reason === null) return null;
    logger.info({ reason }, 'stopped during startup');
    server.destroy();
    return EXIT_CODES.ok;
  } catch (error) {
    server.destroy();
    process.stderr.write(`${options.name}: ${formatStartError(address, error)}\n`);
    return EXIT_CODES.failure;
  } finally {
    // Avoid an unhandled rejection if `listen` fails after a stop request.
    listening.catch(() => undefined);
  }
}

interface Stops {
  /** Resolves with the reason for the first stop request. */
  readonly first: Promise<string>;
  /** Resolves with the name of a signal that arrives during shutdown. */
  readonly second: Promise<string>;
  unwatch(): void;
}

function watchStops({ switches, stopRequested }: RunOptions): Stops {
  const first = Promise.withResolvers<string>();
  const second = Promise.withResolvers<string>();
  let isStopping = false;
  const request = (reason: string): void => {
    isStopping = true;
    first.resolve(reason);
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    if (isStopping) second.resolve(signal);
    else request(signal);
  };
  const onParentGone = (): void => request('parent process exited');
  process.on('SIGTERM', onSignal);
  process.on('SIGINT', onSignal);
  // The parent may have closed its end of the pipe.
  process.stdout.on('error', ignoreBrokenPipe);
  stopRequested?.then(request, first.reject);
  if (switches.exitWithParent) {
    for (const event of ['end', 'close', 'error']) process.stdin.on(event, onParentGone);
    process.stdin.resume();
  }
  const unwatch = (): void => {
    process.off('SIGTERM', onSignal);
    process.off('SIGINT', onSignal);
    process.stdout.off('error', ignoreBrokenPipe);
    if (!switches.exitWithParent) return;
    for (const event of ['end', 'close', 'error']) process.stdin.off(event, onParentGone);
    process.stdin.pause();
  };
  return { first: first.promise, second: second.promise, unwatch };
}

function ignoreBrokenPipe(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE') throw error;
}

function printReady({ name, server, switches, describeNextStep }: RunOptions): void {
  const event = { event: 'ready', address: server.address, pid: process.pid };
  const nextStep =
    describeNextStep === undefined ? '' : `\n\n${describeNextStep(server.address ?? '')}\n`;
  const state = server.address === null ? 'started' : `listening on ${server.address}`;
  const text = `${name} ${state}${nextStep}`;
  process.stdout.write(`${switches.json ? JSON.stringify(event) : text}\n`);
}

async function stop(options: RunOptions, second: Promise<string>): Promise<number> {
  const { server, logger, shutdownTimeoutMs } = options;
  const limitMs = shutdownTimeoutMs + CLOSE_GRACE_MS;
  const closed = server.close({ drainTimeoutMs: shutdownTimeoutMs }).then(() => null);
  try {
    const ended = Promise.race([closed, second]);
    const forceReason = await withDeadline(systemClock, limitMs, ended, () => 'shutdown timed out');
    if (forceReason === null) {
      logger.info({}, 'stopped');
      return EXIT_CODES.ok;
    }
    logger.warn({ reason: forceReason }, 'forced shutdown; in-flight work aborted');
    server.destroy(new Error(forceReason));
    return EXIT_CODES.failure;
  } catch (error) {
    logger.error({ err: error }, 'shutdown failed');
    server.destroy();
    return EXIT_CODES.failure;
  } finally {
    // Avoid an unhandled rejection if `close` fails after a forced shutdown.
    closed.catch(() => undefined);
  }
}

const REASONS: ReadonlyMap<string, string> = new Map([
  ['EADDRINUSE', 'address already in use'],
  ['EACCES', 'permission denied'],
  ['EADDRNOTAVAIL', 'address not available on this machine'],
  ['ENOTFOUND', 'host name not found'],
  ['EAI_AGAIN', 'temporary DNS failure'],
]);

const CAUSES_MAX = 8;

/**
 * Formats a startup error. A bind or DNS error anywhere in the cause chain becomes, for example, "cannot listen on
 * 127.0.0.1:5299: address already in use". An error that names another of the program's addresses keeps that address.
 */
function formatStartError(address: string | null, error: unknown): string {
  const message = getErrorMessage(error);
  const isOtherAddress =
    message.startsWith('cannot listen on ') && !message.startsWith(`cannot listen on ${address}:`);
  let cause = error;
  for (let depth = 0; depth < CAUSES_MAX && isInstance(cause, Error); depth++) {
    const code: unknown = 'code' in cause ? cause.code : undefined;
    const reason = typeof code === 'string' ? REASONS.get(code) : undefined;
    if (reason !== undefined && isListenError(cause)) {
      if (isOtherAddress) return message.replace(new RegExp(`${String(code)}$`), reason);
      return `cannot listen on ${address}: ${reason}`;
    }
    cause = cause.cause;
  }
  return message;
}

// Check the syscall, because file errors also use codes such as EACCES.
function isListenError(error: Error): boolean {
  const syscall: unknown = 'syscall' in error ? error.syscall : undefined;
  return syscall === 'listen' || syscall === 'bind' || syscall === 'getaddrinfo';
}

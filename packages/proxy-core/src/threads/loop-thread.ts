import { MessageChannel, type MessagePort, type Transferable, Worker } from 'node:worker_threads';
import { type CancelTimer, type Clock, type Logger, isInstance } from '@undermoon/runtime';
import { TIMEOUT_MS_MAX } from '../plugins/parse-plugin.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { LoginVerifier } from '../session/authenticator.ts';
import type { LoopResponse, LoopRequest } from '../event-loop/loop-request.ts';
import { type HandleSender, openHandleChannel } from '../sockets/handle-channel.ts';
import type {
  SignalMessage,
  AdminRequest,
  LoopBoot,
  MessageToWorker,
  MessageFromWorker,
  LoopStats,
} from './loop-messages.ts';
import type { AcceptedConnection, TransportFactory } from '../sockets/transport.ts';
import type { ClientChange, ClientSnapshot } from '../serving/loop-observer.ts';
import { checkHandlePassing } from './handle-passing-check.ts';
import { serveLogins } from './remote-logins.ts';
import { CLIENTS_CLOSED, THREAD_TICKS } from '../stats/loop-counters.ts';
import { NO_DEDICATED, NO_PUBSUB } from '../stats/proxy-stats.ts';

// This only catches threads that hang; a thread that fails reports the failure itself. It is generous because
// giving up on a slow thread leaves the process with a single event loop until it restarts.
const START_TIMEOUT_MS = 60_000;
/** Added to the timeouts of the `close` hooks, which a thread cannot enforce while a hook blocks it. */
const CLOSE_MARGIN_MS = 5000;
/** After this many seconds without a turn of its event loop, a thread is unresponsive, and then dead. */
const UNRESPONSIVE_SECONDS = 5;
const DEAD_SECONDS = 60;

export interface LoopThreadEvents {
  onAdminRequest(thread: LoopThread, request: AdminRequest): void;
  /** Called when a command of one of the thread's clients needs a broadcast to all event loops. */
  onBroadcast(thread: LoopThread, requestId: number, request: LoopRequest): void;
  /** Called when the thread responds to the broadcast request with this number. */
  onResponse(number: number, response: LoopResponse): void;
  /** Called when the thread has blocked the slots that the routing change with this number affects. */
  onBlocked(thread: LoopThread, generation: number): void;
  /** Shared memory that enables `onClient`. See `LoopObserver`. */
  readonly reportsClients: Int32Array;
  onClient(change: ClientChange, client: ClientSnapshot): void;
  /** Called when the thread exits unexpectedly, or hangs. */
  onDeath(thread: LoopThread, error: Error): void;
}

export interface LoopThreadOptions {
  /** Starts at 1, because the control loop has index 0. */
  readonly index: number;
  readonly file: URL;
  readonly boot: Omit<LoopBoot, 'connectionsFd' | 'signalPort' | 'loginPort'>;
  /** Runs the application's `authenticate` for the thread's clients. `null` if there is no such callback. */
  readonly authenticator: LoginVerifier | null;
  /** The transport factory of the event loop that accepts clients. */
  readonly transports: TransportFactory;
  readonly events: LoopThreadEvents;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The control loop's handle to an event loop that runs in a worker thread. */
export class LoopThread {
  readonly index: number;
  /** The latest statistics that the thread reported. */
  stats: LoopStats = { backends: [], dedicated: NO_DEDICATED, pubsub: NO_PUBSUB };
  /** Total number of connections sent to the thread, excluding those that could not be sent. */
  #connectionsSent = 0;
  readonly #plan: LoopThreadOptions;
  readonly #worker: Worker;
  /** Passes accepted sockets to the thread. */
  readonly #sender: HandleSender;
  readonly #signalPort: MessagePort;
  /** Set once the thread serves clients. From then on, its exit is fatal for the proxy. */
  #isServing = false;
  /** The longest time that the thread's plugins take to close, or 0 if there is nothing to close. */
  #closeMs = 0;
  /** Set by `closePlugins`. `#settleClose` resolves it when the thread has closed its plugins or has exited. */
  #closing: Promise<void> | undefined;
  #settleClose: (() => void) | undefined;
  /** Resolves `#waitUntilReady`. An empty string means success. */
  #settleStart: (failure: string) => void = () => undefined;

  #silentSeconds = 0;
  #cancelWatch: CancelTimer | undefined;

  private constructor(plan: LoopThreadOptions, sender: HandleSender) {
    const { port1, port2 } = new MessageChannel();
    const logins = new MessageChannel();
    if (plan.authenticator !== null) serveLogins(logins.port1, plan.authenticator);
    const ports = { signalPort: port2, loginPort: logins.port2 };
    const boot: LoopBoot = { ...plan.boot, ...ports, connectionsFd: sender.receiverFd };
    const transferList: Transferable[] = Object.values(ports);
    this.index = plan.index;
    this.#plan = plan;
    this.#sender = sender;
    this.#signalPort = port1;
    this.#worker = new Worker(plan.file, {
      workerData: boot,
      transferList,
      name: `undermoon-loop-${plan.index}`,
    });
  }

  /** Starts a thread and checks that it can receive connections. On failure, logs the reason and returns `null`. */
  static async start(plan: LoopThreadOptions): Promise<LoopThread | null> {
    const sender = await openHandleChannel();
    if (sender === null) {
      const fix = 'make TMPDIR or /dev/shm writable, and use a supported version of Node.js';
      plan.logger.warn({ fix }, 'cannot pass connections between threads');
      return null;
    }
    const thread = new LoopThread(plan, sender);
    const failure = await thread.#waitUntilReady();
    if (failure === '') {
      const send = (connection: AcceptedConnection): void => {
        // The thread only echoes on a trial connection. A failure to send shows as a missing echo.
        sender.send(connection, { kind: 'trial', id: 0 }, () => undefined);
      };
      thread.#isServing = await checkHandlePassing(plan.transports, send);
    }
    if (thread.#isServing) {
      thread.#watch(-1);
      return thread;
    }
    plan.logger.warn(
      { reason: failure || 'the connection passing check failed' },
      'event loop thread failed to start',
    );
    await thread.end();
    return null;
  }

  /** The number of clients and control connections, including those that are in transit to the thread. */
  get clientCount(): number {
    return this.#connectionsSent - (this.#plan.boot.counters[CLIENTS_CLOSED] ?? 0);
  }

  get isResponsive(): boolean {
    return this.#silentSeconds < UNRESPONSIVE_SECONDS;
  }

  /** Passes a connection to the thread. It counts as a client at once, unless sending it fails. */
  serve(connection: AcceptedConnection, port: PortKind, id: number): void {
    this.#connectionsSent++;
    this.#sender.send(connection, { kind: port, id }, () => {
      this.#connectionsSent--;
    });
  }

  /** Sends users or a routing change, on a separate port that the thread can read ahead of its clients' input. */
  sendSignal(message: SignalMessage): void {
    this.#signalPort.postMessage(message);
  }

  send(message: MessageToWorker): void {
    this.#worker.postMessage(message);
  }

  /** Destroys the thread's clients and closes its plugins, if any has a `close` hook. */
  async closePlugins(): Promise<void> {
    if (this.#closeMs === 0) return;
    let timer: NodeJS.Timeout | undefined;
    await (this.#closing ??= new Promise((resolve) => {
      this.#settleClose = resolve;
      timer = setTimeout(resolve, Math.min(this.#closeMs + CLOSE_MARGIN_MS, TIMEOUT_MS_MAX));
      this.send({ kind: 'close-plugins' });
    }));
    clearTimeout(timer);
  }

  /** Terminates the thread and closes its connections, including those in transit. */
  async end(): Promise<void> {
    this.#isServing = false;
    this.#cancelWatch?.();
    if (this.#closeMs > 0) {
      this.send({ kind: 'drain', scope: 'all', graceMs: 0 });
      await this.closePlugins();
    }
    this.#sender.close();
    this.#signalPort.close();
    await this.#worker.terminate();
  }

  /** Counts checks instead of measuring time, so that a pause of the whole process is not held against the thread. */
  #watch(lastTicks: number): void {
    const { boot, clock, events } = this.#plan;
    const ticks = boot.counters[THREAD_TICKS] ?? 0;
    this.#silentSeconds = ticks === lastTicks ? this.#silentSeconds + 1 : 0;
    if (this.#silentSeconds < DEAD_SECONDS)
      this.#cancelWatch = clock.after(1000, () => this.#watch(ticks));
    else events.onDeath(this, new Error(`its event loop has not run for ${DEAD_SECONDS} seconds`));
  }

  /** Resolves with an empty string once the thread is ready, or with the reason why it failed to start. */
  #waitUntilReady(): Promise<string> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve('startup timed out'), START_TIMEOUT_MS);
      this.#settleStart = (failure) => {
        clearTimeout(timer);
        resolve(failure);
      };
      this.#worker.on('message', (report: MessageFromWorker) => this.#onMessage(report));
      let failure = new Error('the thread exited');
      this.#worker.on('error', (error) => {
        failure = isInstance(error, Error) ? error : new Error(String(error));
      });
      this.#worker.on('exit', () => {
        this.#closeMs = 0;
        this.#settleClose?.();
        this.#settleStart(failure.message);
        if (this.#isServing) this.#plan.events.onDeath(this, failure);
      });
    });
  }

  #onMessage(report: MessageFromWorker): void {
    const { events, logger } = this.#plan;
    switch (report.kind) {
      case 'plugins-closed':
        this.#settleClose?.();
        break;
      case 'ready':
        this.#closeMs = report.closeMs;
        this.#settleStart('');
        break;
      case 'start-failed':
        this.#settleStart(report.reason);
        break;
      case 'held':
        events.onBlocked(this, report.generation);
        break;
      case 'admin-request':
        events.onAdminRequest(this, report);
        break;
      case 'broadcast':
        events.onBroadcast(this, report.requestId, report.request);
        break;
      case 'response':
        events.onResponse(report.number, report.response);
        break;
      case 'client':
        events.onClient(report.change, report.client);
        break;
      case 'stats':
        this.stats = report;
        break;
      case 'log':
        logger[report.level](report.fields, report.message);
        break;
    }
  }
}

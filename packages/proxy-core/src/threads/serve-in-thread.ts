// The worker's side of a proxy with several event loops. loop-thread.ts is the main thread's side.
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { LogFields, Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { UserTable } from '../auth/user-table.ts';
import { type DrainScope, isDrained, type PortKind } from '../routing/connection-label.ts';
import { NO_OPTIONAL_PORTS } from '../routing/port-addresses.ts';
import type { ProxyOptions } from '../options/options.ts';
import { chooseTransports } from '../sockets/choose-transports.ts';
import { KeyLocks } from '../event-loop/key-locks.ts';
import { DataLoop } from '../event-loop/data-loop.ts';
import { OldestCommands } from '../event-loop/oldest-commands.ts';
import { ServerPermits } from '../event-loop/server-permits.ts';
import { ControlSignal } from '../event-loop/control-signal.ts';
import { receiveHandles } from '../sockets/handle-channel.ts';
import type {
  LoopBoot,
  MessageToWorker,
  MessageFromWorker,
  SignalMessage,
} from './loop-messages.ts';
import { CLIENTS_CLOSED, THREAD_TICKS } from '../stats/loop-counters.ts';
import { RemoteBroadcaster } from './loop-broadcaster.ts';
import { createRemoteVerifier } from './remote-logins.ts';
import { RemoteAdmin } from './remote-admin.ts';
import { LoopObserver, snapshotClient } from '../serving/loop-observer.ts';
import { ServingLoop } from '../serving/serving-loop.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';
import { echoProbe } from './handle-passing-check.ts';
import { warmUp, warmUpSwap } from '../serving/warm-up.ts';
import { findClientLogin, loadSecrets } from '../options/credentials.ts';
import { type StartedPlugins, startPlugins } from '../plugins/start-plugins.ts';
import { fromSharedTable } from '../routing/shared-table.ts';
import { addStockPlugins } from '../stock-plugins/add-stock-plugins.ts';
import { createNetwork, type Network } from '../serving/network.ts';

const STATS_INTERVAL_MS = 100;

/** Runs one event loop of the proxy in this worker thread until the thread is terminated. */
export async function serveInThread(port: MessagePort, boot: LoopBoot): Promise<void> {
  const report = (message: MessageFromWorker): void => port.postMessage(message);
  const logger = createForwardingLogger(report);
  const secrets = loadSecrets(boot.options, logger);
  const closeClient = (client: number): void =>
    broadcaster.query({ kind: 'end', client }, () => undefined);
  const options = {
    ...boot.options,
    authenticator: boot.options.hasAuthenticate
      ? createRemoteVerifier(boot.loginPort, closeClient)
      : null,
    clock: systemClock,
    logger,
    secrets,
    onShutdown: null,
    users: new UserTable(findClientLogin(boot.options, secrets)),
  };
  const loop = new DataLoop(options);
  loop.permits = new ServerPermits(boot.permitMemory);
  loop.keyLocks = new KeyLocks(boot.keyMarks);
  loop.oldestCommands = new OldestCommands(boot.oldestCommands, boot.loopIndex);
  warmUp(loop);
  loop.transports = await chooseTransports('raw-handle', loop.arena);
  if (loop.transports.kind !== 'raw-handle') {
    report({ kind: 'start-failed', reason: 'raw socket handles are not available' });
    return;
  }
  const withStock = addStockPlugins(options, boot.loopIndex);
  const plugins = await startPlugins(withStock, boot.loopIndex, (error) => {
    // An uncaught exception ends this thread, and thereby the proxy.
    process.nextTick(() => {
      throw error;
    });
  });
  const admin = new RemoteAdmin(port);
  const broadcaster = new RemoteBroadcaster((requestId, request) => {
    report({ kind: 'broadcast', requestId, request });
  });
  const threadLoop = new ThreadLoop(boot, { options, loop, admin, broadcaster, plugins, report });
  boot.signalPort.on('message', (message: SignalMessage) => threadLoop.onSignalMessage(message));
  port.on('message', (message: MessageToWorker) => {
    if (message.kind === 'admin-reply') admin.onReply(message.requestId, message.bytes);
    else if (message.kind === 'broadcast-result')
      broadcaster.onResult(message.requestId, message.response);
    else threadLoop.handleMessage(message);
  });
  const receiver = receiveHandles(boot.connectionsFd, (connection, label) => {
    // Trial connections belong to the self-test in handle-passing-check.ts.
    if (label.kind !== 'trial') threadLoop.onConnection(connection, label.kind, label.id);
    else if (connection !== null) echoProbe(loop.transports, connection);
  });
  if (receiver === null) {
    await plugins.close();
    report({ kind: 'start-failed', reason: 'cannot receive connections from the main thread' });
    return;
  }
  warmUpSwap(threadLoop.serving);
  threadLoop.serving.awaitMetadata();
  reportStats(threadLoop.serving, boot.counters, report);
  report({ kind: 'ready', closeMs: plugins.closeMs });
}

/** Handles the messages that a worker receives from the control loop. */
class ThreadLoop {
  readonly serving: ServingLoop;
  readonly #boot: LoopBoot;
  readonly #network: Network;
  readonly #plugins: StartedPlugins;
  readonly #signal: ControlSignal;
  readonly #report: (message: MessageFromWorker) => void;
  /** Which connections are being ended for a shutdown, or `null` before one. */
  #drainScope: DrainScope | null = null;
  /**
   * Guards against re-entry. Handling a message may resume clients, which check the signal too, and the next
   * message must wait until this one is finished.
   */
  #isHandlingMessage = false;

  constructor(
    boot: LoopBoot,
    parts: {
      readonly options: ProxyOptions;
      readonly loop: DataLoop;
      readonly admin: RemoteAdmin;
      readonly plugins: StartedPlugins;
      readonly broadcaster: RemoteBroadcaster;
      readonly report: (message: MessageFromWorker) => void;
    },
  ) {
    const { options, loop, admin, broadcaster } = parts;
    this.#boot = boot;
    this.#network = createNetwork(options);
    this.#plugins = parts.plugins;
    this.#report = parts.report;
    this.#signal = new ControlSignal(boot.signalWord, () => this.#drainSignals());
    this.serving = new ServingLoop({
      options,
      // Placeholders until the `listening` message brings the bound addresses.
      addresses: { ...options, ...NO_OPTIONAL_PORTS },
      loop,
      network: this.#network,
      admin,
      plugins: parts.plugins.host,
      loops: broadcaster,
      signal: this.#signal,
      counters: boot.counters,
      logger: options.logger,
      loopCount: options.threads,
      loopIndex: boot.loopIndex,
      observer: new LoopObserver(boot.reportsClients, (change, client) => {
        this.#report({ kind: 'client', change, client: snapshotClient(client) });
      }),
    });
  }

  /** Installs users, or performs one phase of a routing change: `hold` blocks slots until `commit` brings the table. */
  onSignalMessage(message: SignalMessage): void {
    this.#isHandlingMessage = true;
    switch (message.kind) {
      case 'users':
        this.#signal.seen = message.number;
        this.serving.users.install(message.users, message.realm);
        break;
      case 'hold':
        this.#signal.seen = message.number;
        this.serving.holdSlots(message.slots);
        this.#report({ kind: 'held', generation: message.generation });
        break;
      case 'commit':
        this.#signal.seen = message.number;
        this.serving.useTable(fromSharedTable(message.table));
        break;
    }
    this.#isHandlingMessage = false;
  }

  handleMessage(
    message: Exclude<MessageToWorker, { kind: 'admin-reply' } | { kind: 'broadcast-result' }>,
  ): void {
    // The two ports are not ordered, and a message must see the table that was sent before it.
    this.#drainSignals();
    switch (message.kind) {
      case 'listening':
        this.serving.setListenAddresses(message);
        break;
      case 'upstream-login':
        this.serving.useUpstreamLogin(message.login);
        break;
      case 'socket-check':
        this.#network.servers.recordSocketCheck(message.check);
        break;
      case 'drain':
        this.#drainScope = message.scope;
        this.serving.endClients(message.scope, message.graceMs);
        break;
      case 'close-plugins':
        void this.#closePlugins();
        break;
      case 'broadcast':
        this.serving.requestHandler.query(message.request, (response) => {
          this.#report({ kind: 'response', number: message.number, response });
        });
        break;
    }
  }

  /**
   * @param connection `null` if it was dropped in transit because the process ran out of file descriptors. The client
   * sees a closed connection.
   */
  onConnection(connection: AcceptedConnection | null, port: PortKind, id: number): void {
    if (connection !== null && !isDrained(this.#drainScope, port)) {
      this.serving.accept(connection, port, id);
      return;
    }
    if (connection !== null) this.serving.rejectClient(connection);
    // The control loop has already counted this connection as a client of this thread.
    const { counters } = this.#boot;
    counters[CLIENTS_CLOSED] = (counters[CLIENTS_CLOSED] ?? 0) + 1;
  }

  async #closePlugins(): Promise<void> {
    this.serving.destroyClients('clients');
    await this.#plugins.close();
    // A worker's output is asynchronous, and lost when the thread is terminated.
    for (const stream of [process.stdout, process.stderr])
      await new Promise((resolve) => stream.write('', resolve));
    this.#report({ kind: 'plugins-closed' });
  }

  /** Handles the queued users and routing changes now, without waiting for the port's `message` event. */
  #drainSignals(): void {
    if (this.#isHandlingMessage) return;
    const { signalPort } = this.#boot;
    const read = (): { message: SignalMessage } | undefined => receiveMessageOnPort(signalPort);
    for (let next = read(); next !== undefined; next = read()) this.onSignalMessage(next.message);
  }
}

/** Periodically reports backend connection statistics to the control loop, for INFO. */
function reportStats(
  serving: ServingLoop,
  counters: Float64Array,
  report: (message: MessageFromWorker) => void,
): void {
  let last = '';
  const send = (): void => {
    counters[THREAD_TICKS] = (counters[THREAD_TICKS] ?? 0) + 1;
    const { traffic } = serving;
    const stats = {
      backends: serving.backendStats(),
      dedicated: serving.dedicatedStats(),
      pubsub: serving.pubsubStats(),
    };
    // Send only after a change. The traffic counters are shared memory, so only their set of backends is compared.
    const text = JSON.stringify([stats, traffic.recent, traffic.waits, ...traffic.backends.keys()]);
    if (text === last) return;
    last = text;
    report({ kind: 'stats', ...stats, traffic });
  };
  send();
  setInterval(send, STATS_INTERVAL_MS);
}

/** Creates a logger that forwards its entries to the control loop. */
function createForwardingLogger(report: (message: MessageFromWorker) => void): Logger {
  const level = (name: 'debug' | 'info' | 'warn' | 'error') => {
    return (fields: LogFields, message: string): void => {
      report({ kind: 'log', level: name, fields, message });
    };
  };
  return {
    debug: level('debug'),
    info: level('info'),
    warn: level('warn'),
    error: level('error'),
  };
}

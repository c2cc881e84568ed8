import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { LogFields, Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import type { ConnectionLabel } from '../routing/connection-label.ts';
import type { ProxyOptions } from '../options/options.ts';
import { chooseTransports } from '../sockets/choose-transports.ts';
import { DataLoop } from '../event-loop/data-loop.ts';
import { ServingPermit } from '../event-loop/serving-permit.ts';
import { ControlSignal } from '../event-loop/control-signal.ts';
import { receiveHandles } from '../sockets/handle-channel.ts';
import type { Arrival, LoopBoot, LoopOrder, LoopReport, SignalMessage } from './loop-messages.ts';
import { CLIENTS_CLOSED } from '../stats/loop-counters.ts';
import { QuestionQueue } from './question-queue.ts';
import { RemoteQuestions } from './ask-every-loop.ts';
import { RemoteAdmin } from './remote-admin.ts';
import { ServingLoop } from '../serving/serving-loop.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';
import { echoTrial } from './handle-passing-check.ts';
import { warmUp, warmUpSwap } from '../serving/warm-up.ts';
import { takeTable } from '../routing/shared-table.ts';

const REPORT_MS = 100;

/** Serves the clients of one event loop in this thread, until the thread is ended. */
export async function serveInThread(port: MessagePort, boot: LoopBoot): Promise<void> {
  const report = (message: LoopReport): void => port.postMessage(message);
  const options = {
    ...boot.options,
    clock: systemClock,
    logger: loggerTo(report),
    onShutdown: null,
    onFailure: null,
  };
  const loop = new DataLoop(options);
  loop.permit = new ServingPermit(systemClock, boot.permitUntil);
  warmUp(loop);
  loop.transports = await chooseTransports('raw-handle', loop.arena);
  if (loop.transports.kind !== 'raw-handle') {
    report({ kind: 'unfit', reason: 'handles of sockets cannot be used' });
    return;
  }
  const admin = new RemoteAdmin(port);
  const questions = new RemoteQuestions((ask, question) => {
    report({ kind: 'question', ask, question });
  });
  const served = new ThreadLoop(boot, { options, loop, admin, questions, report });
  boot.signalPort.on('message', (message: SignalMessage) => served.onSignalMessage(message));
  port.on('message', (order: LoopOrder) => {
    if (order.kind === 'answer') admin.onAnswer(order.ask, order.bytes);
    else if (order.kind === 'answers') questions.onAnswers(order.ask, order.answer);
    else served.obey(order);
  });
  const receiver = receiveHandles(boot.connectionsFd, (connection, label) => {
    if (connection === null) served.onLost(label);
    else if (label.kind === 'trial') echoTrial(loop.transports, connection);
    else served.take(connection, label.kind, label.id);
  });
  if (receiver === null) {
    report({ kind: 'unfit', reason: 'connections cannot be received' });
    return;
  }
  warmUpSwap(served.serving);
  reportStats(served.serving, report);
  report({ kind: 'ready' });
}

/** Handles the messages of the control loop. */
class ThreadLoop {
  readonly serving: ServingLoop;
  readonly #boot: LoopBoot;
  readonly #signal: ControlSignal;
  readonly #report: (message: LoopReport) => void;
  /** Clients whose connection is still on its way. */
  readonly #arrivals = new Map<number, Arrival>();
  readonly #questions: QuestionQueue;
  #isDraining = false;
  /**
   * Handling a message may let clients go on, which also look at the signal. The next message has to wait until this
   * one is handled.
   */
  #isTakingMessage = false;

  constructor(
    boot: LoopBoot,
    parts: {
      readonly options: ProxyOptions;
      readonly loop: DataLoop;
      readonly admin: RemoteAdmin;
      readonly questions: RemoteQuestions;
      readonly report: (message: LoopReport) => void;
    },
  ) {
    const { options, loop, admin, questions } = parts;
    this.#boot = boot;
    this.#report = parts.report;
    this.#signal = new ControlSignal(boot.signalWord, () => this.#takeSignals());
    this.serving = new ServingLoop({
      options,
      addresses: { ...options, plainAddress: null, replicaAddress: null },
      loop,
      admin,
      loops: questions,
      signal: this.#signal,
      counters: boot.counters,
      logger: options.logger,
      loopCount: options.threads,
      loopIndex: boot.loopIndex,
    });
    this.#questions = new QuestionQueue((number, question) => {
      this.serving.answers.ask(question, (answer) => {
        this.#report({ kind: 'answered', number, answer });
      });
    });
  }

  onSignalMessage(message: SignalMessage): void {
    this.#isTakingMessage = true;
    switch (message.kind) {
      case 'arrival':
        this.#arrivals.set(message.client.id, message.client);
        break;
      case 'lost':
        this.#arrived(message.id);
        break;
      case 'hold':
        this.#signal.seen = message.number;
        this.serving.holdSlots(message.slots);
        this.#report({ kind: 'held', generation: message.generation });
        break;
      case 'commit':
        this.#signal.seen = message.number;
        this.serving.useTable(takeTable(message.table));
        break;
    }
    this.#isTakingMessage = false;
  }

  obey(order: Exclude<LoopOrder, { kind: 'answer' } | { kind: 'answers' }>): void {
    switch (order.kind) {
      case 'listening':
        this.serving.listensAt(order);
        break;
      case 'drain':
        this.#isDraining = true;
        this.serving.endClients();
        break;
      case 'question':
        this.#takeSignals();
        this.#questions.add(order.number, order.question, this.#arrivals.keys());
        break;
    }
  }

  take(
    connection: AcceptedConnection,
    kind: Exclude<ConnectionLabel['kind'], 'trial'>,
    id: number,
  ): void {
    if (kind !== 'arrival' && !this.#isDraining) {
      this.serving.accept(connection, kind, id);
      return;
    }
    // The message about a client is always sent before its connection.
    this.#takeSignals();
    const arrival = kind === 'arrival' ? this.#arrivals.get(id) : undefined;
    if (arrival === undefined) {
      const { counters } = this.#boot;
      this.serving.refuseClient(connection);
      counters[CLIENTS_CLOSED] = (counters[CLIENTS_CLOSED] ?? 0) + 1;
      return;
    }
    this.serving.adopt(connection, arrival);
    if (this.#isDraining) this.serving.endClients();
    this.#arrived(arrival.id);
  }

  /** A connection did not arrive, because the process has too many open files. Its client sees that it is closed. */
  onLost({ kind, id }: ConnectionLabel): void {
    if (kind === 'trial') return;
    const { counters } = this.#boot;
    counters[CLIENTS_CLOSED] = (counters[CLIENTS_CLOSED] ?? 0) + 1;
    if (kind !== 'arrival') return;
    // The message about a client is always sent before its connection.
    this.#takeSignals();
    this.#arrived(id);
  }

  #arrived(id: number): void {
    this.#arrivals.delete(id);
    this.#questions.onArrival(id);
  }

  #takeSignals(): void {
    if (this.#isTakingMessage) return;
    const { signalPort } = this.#boot;
    const read = (): { message: SignalMessage } | undefined => receiveMessageOnPort(signalPort);
    for (let next = read(); next !== undefined; next = read()) this.onSignalMessage(next.message);
  }
}

/** Regularly reports the state of the connections to the Redis servers, for INFO. */
function reportStats(serving: ServingLoop, report: (message: LoopReport) => void): void {
  let last = '';
  setInterval(() => {
    const stats = {
      backends: serving.backendStats(),
      dedicated: serving.dedicatedStats(),
      pubsub: serving.pubsubStats(),
    };
    const text = JSON.stringify(stats);
    if (text === last) return;
    last = text;
    report({ kind: 'stats', ...stats });
  }, REPORT_MS);
}

/** A logger whose lines are written by the control loop. */
function loggerTo(report: (message: LoopReport) => void): Logger {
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

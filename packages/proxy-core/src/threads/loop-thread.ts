import { MessageChannel, type MessagePort, type Transferable, Worker } from 'node:worker_threads';
import type { Logger } from '@undermoon/runtime';
import type { PortKind } from '../routing/connection-label.ts';
import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import { type HandleSender, openHandleChannel } from '../sockets/handle-channel.ts';
import type {
  SignalMessage,
  LoopAsk,
  LoopBoot,
  LoopOrder,
  LoopReport,
  LoopStats,
} from './loop-messages.ts';
import type { ClientHandover } from '../request/client-handover.ts';
import type { AcceptedConnection, TransportFactory } from '../sockets/transport.ts';
import { isSendingWorking } from './handle-passing-check.ts';
import { NO_DEDICATED, NO_PUBSUB } from '../stats/proxy-stats.ts';

// It only ends threads that hang. A thread that fails reports that itself. A slow one on a busy machine is worth
// waiting for, because without it the process would have one event loop until its end.
const START_TIMEOUT_MS = 60_000;

/** The file that a thread runs. It is beside this file, and has the same form: TypeScript or compiled. */
export const LOOP_WORKER: URL = new URL(
  import.meta.url.endsWith('.ts') ? '../loop-worker.ts' : './loop-worker.js',
  import.meta.url,
);

export interface LoopThreadEvents {
  onAsk(thread: LoopThread, ask: LoopAsk): void;
  /** A command of one of its clients has a question for every event loop. */
  onQuestion(thread: LoopThread, ask: number, question: LoopQuestion): void;
  /** It has answered question `number` of `LoopQuestions`. */
  onAnswered(number: number, answer: LoopAnswer): void;
  onHeld(thread: LoopThread, generation: number): void;
  /** It has ended by itself. */
  onDeath(thread: LoopThread, error: Error): void;
}

export interface LoopThreadPlan {
  /** The first thread has the index 1, because the control loop has 0. */
  readonly index: number;
  readonly file: URL;
  readonly boot: Omit<LoopBoot, 'connectionsFd' | 'signalPort'>;
  /** Those of the event loop that accepts clients. */
  readonly transports: TransportFactory;
  readonly events: LoopThreadEvents;
  readonly logger: Logger;
}

/** An event loop in a thread of its own, as the control loop sees it. */
export class LoopThread {
  readonly index: number;
  /** The last report about its connections to the Redis servers. */
  stats: LoopStats = { backends: [], dedicated: NO_DEDICATED, pubsub: NO_PUBSUB };
  /** How many connections it was given. Those that were lost on their way do not count. */
  connectionsSent = 0;
  readonly #plan: LoopThreadPlan;
  readonly #worker: Worker;
  readonly #sender: HandleSender;
  readonly #signalPort: MessagePort;
  /** Whether it serves clients. Then its end is also the end of the proxy. */
  #isServing = false;
  #settleStart: (failure: string) => void = () => undefined;

  private constructor(plan: LoopThreadPlan, sender: HandleSender) {
    const { port1, port2 } = new MessageChannel();
    const boot: LoopBoot = { ...plan.boot, connectionsFd: sender.receiverFd, signalPort: port2 };
    const transferList: Transferable[] = [port2];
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

  /** Starts a thread and tests it. Null: it does not work, and the reason was logged. */
  static async start(plan: LoopThreadPlan): Promise<LoopThread | null> {
    const sender = await openHandleChannel();
    if (sender === null) {
      plan.logger.warn({}, 'connections cannot be passed between threads');
      return null;
    }
    const thread = new LoopThread(plan, sender);
    const failure = await thread.#started();
    if (failure === '') {
      const send = (connection: AcceptedConnection): void => {
        sender.send(connection, { kind: 'trial', id: 0 }, () => undefined);
      };
      thread.#isServing = await isSendingWorking(plan.transports, send);
      if (thread.#isServing) return thread;
    }
    plan.logger.warn({ reason: failure || 'a trial failed' }, 'a thread cannot serve connections');
    await thread.end();
    return null;
  }

  serve(connection: AcceptedConnection, port: PortKind, id: number): void {
    this.connectionsSent++;
    this.#sender.send(connection, { kind: port, id }, () => {
      this.connectionsSent--;
    });
  }

  /** Gives it a client of the control loop. `connectionsSent` already includes that client. */
  adopt({ connection, ...client }: ClientHandover): void {
    this.tellGate({ kind: 'arrival', client });
    this.#sender.send(connection, { kind: 'arrival', id: client.id }, () => {
      this.connectionsSent--;
      this.tellGate({ kind: 'lost', id: client.id });
    });
  }

  tellGate(message: SignalMessage): void {
    this.#signalPort.postMessage(message);
  }

  order(order: LoopOrder): void {
    this.#worker.postMessage(order);
  }

  /** Ends the thread with all of its connections, including those on their way. */
  async end(): Promise<void> {
    this.#isServing = false;
    this.#sender.close();
    this.#signalPort.close();
    await this.#worker.terminate();
  }

  /** Resolves with an empty text when it is ready, or with the reason why it is not. */
  #started(): Promise<string> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve('it did not start in time'), START_TIMEOUT_MS);
      this.#settleStart = (failure) => {
        clearTimeout(timer);
        resolve(failure);
      };
      this.#worker.on('message', (report: LoopReport) => this.#onReport(report));
      let failure = new Error('the thread ended');
      this.#worker.on('error', (error) => {
        failure = error instanceof Error ? error : new Error(String(error));
      });
      this.#worker.on('exit', () => {
        this.#settleStart(failure.message);
        if (this.#isServing) this.#plan.events.onDeath(this, failure);
      });
    });
  }

  #onReport(report: LoopReport): void {
    const { events, logger } = this.#plan;
    switch (report.kind) {
      case 'ready':
        this.#settleStart('');
        break;
      case 'unfit':
        this.#settleStart(report.reason);
        break;
      case 'held':
        events.onHeld(this, report.generation);
        break;
      case 'ask':
        events.onAsk(this, report);
        break;
      case 'question':
        events.onQuestion(this, report.ask, report.question);
        break;
      case 'answered':
        events.onAnswered(report.number, report.answer);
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

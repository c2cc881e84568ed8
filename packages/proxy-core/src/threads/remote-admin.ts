import type { MessagePort } from 'node:worker_threads';
import { encodeCommand, type RequestScanner, type RespLimits } from '@undermoon/resp';
import type { Fields } from '../stats/info.ts';
import { OWN_SESSION, sessionOf, wordsIn } from '../control/local-admin.ts';
import type { LoopReport, LoopAsk } from './loop-messages.ts';
import type { AdminCommands, AnsweredClient, Span } from '../request/proxy-context.ts';
import type { ProxyControl } from '../control/proxy-control.ts';
import type { LoopThread } from './loop-thread.ts';

type Asker = Pick<AnsweredClient, 'replyDeferred'>;

/** Passes commands for the control side on to the first event loop. The client waits for the answer. */
export class RemoteAdmin implements AdminCommands {
  readonly #port: MessagePort;
  /** The clients by the number of their question. Each waits for only one answer at a time, which limits the size. */
  readonly #waiting = new Map<number, Asker>();
  #nextAsk = 1;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  take(client: AnsweredClient, _scanner: RequestScanner, { bytes, start, end }: Span): void {
    client.deferReply();
    this.answerDeferred(client, bytes.subarray(start, end), []);
  }

  answer(client: AnsweredClient, args: readonly Buffer[]): void {
    client.deferReply();
    this.answerDeferred(client, encodeCommand(args), []);
  }

  answerDeferred(client: AnsweredClient, bytes: Buffer, fromServers: Fields): void {
    this.#send(client, bytes, { ...sessionOf(client), fromServers });
  }

  ask(words: readonly (string | Buffer)[], take: (reply: Buffer) => void): void {
    this.#send({ replyDeferred: take }, encodeCommand(words), OWN_SESSION);
  }

  #send(client: Asker, bytes: Buffer, session: LoopAsk['session']): void {
    const ask = this.#nextAsk++;
    // A view of the bytes would copy all of the memory behind it.
    const frame = new Uint8Array(bytes);
    const report: LoopReport = { kind: 'ask', ask, frame, session };
    this.#waiting.set(ask, client);
    this.#port.postMessage(report);
  }

  onAnswer(ask: number, bytes: Uint8Array): void {
    const client = this.#waiting.get(ask);
    this.#waiting.delete(ask);
    client?.replyDeferred(Buffer.from(bytes));
  }
}

/** Answers a command for the control side from a client of another event loop. */
export function answerAsk(
  control: ProxyControl,
  limits: RespLimits,
  thread: LoopThread,
  { ask, frame, session }: LoopAsk,
): void {
  const answer = (bytes: Uint8Array): void => {
    // A small Buffer is a part of a larger one, all of which would be copied to the other thread.
    thread.order({ kind: 'answer', ask, bytes: new Uint8Array(bytes) });
  };
  const reply = control.begin(wordsIn(frame, limits), session, answer);
  if (reply !== null) answer(reply);
}

import { argumentViewsOf } from '@undermoon/commands';
import { RequestScanner, type RespLimits } from '@undermoon/resp';
import type { Fields } from '../stats/info.ts';
import type { ProxyControl } from './proxy-control.ts';
import type { ControlSession } from './control-state.ts';
import type { AdminCommands, AnsweredClient, Span } from '../request/proxy-context.ts';
import { isInCluster } from '../request/routes.ts';
import { written } from '../request/encode-reply.ts';

/** For the commands of an event loop itself. */
export const OWN_SESSION: ControlSession = {
  protocol: 2,
  isPlain: false,
  isReplicaPort: false,
  fromServers: [],
};

/** Runs commands of the control side on its own event loop. */
export class LocalAdmin implements AdminCommands {
  readonly #control: ProxyControl;

  constructor(control: ProxyControl) {
    this.#control = control;
  }

  take(client: AnsweredClient, scanner: RequestScanner, { bytes }: Span): void {
    const reply = this.#control.begin(argumentViewsOf(scanner, bytes), sessionOf(client), (late) =>
      client.replyDeferred(late),
    );
    if (reply === null) client.deferReply();
    else client.reply(reply);
  }

  ask(words: readonly (string | Buffer)[], take: (reply: Buffer) => void): void {
    const reply = this.#control.begin(
      words.map((word) => Buffer.from(word)),
      OWN_SESSION,
      take,
    );
    if (reply !== null) take(reply);
  }

  answerDeferred(client: AnsweredClient, frame: Buffer, fromServers: Fields): void {
    const control = this.#control;
    const session = { ...sessionOf(client), fromServers };
    const args = wordsIn(frame, client.context.options.limits);
    client.replyDeferred(written(client, (writer) => control.execute(args, session, writer)));
  }

  answer(client: AnsweredClient, args: readonly Buffer[]): void {
    const control = this.#control;
    client.reply(written(client, (writer) => control.execute(args, sessionOf(client), writer)));
  }
}

/** The words of a command. `frame` holds exactly one, which another event loop has found. */
export function wordsIn(frame: Uint8Array, limits: RespLimits): readonly Buffer[] {
  const scanner = new RequestScanner(limits);
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.length);
  scanner.scan(bytes, 0, bytes.length);
  return argumentViewsOf(scanner, bytes);
}

export function sessionOf({ session, context }: AnsweredClient): ControlSession {
  const { protocol, port } = session;
  return {
    protocol,
    isPlain: !isInCluster({ context, session }),
    isReplicaPort: port === 'replica',
    fromServers: [],
  };
}

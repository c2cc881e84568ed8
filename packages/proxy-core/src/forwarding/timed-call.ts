import { COMMAND_ID } from '@undermoon/commands';
import { redactArguments } from '../auth/redaction.ts';
import { shortened } from '../stats/slow-log.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { forwardOver } from './forward-over.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import type { Client, Span } from '../request/proxy-context.ts';

/** Sends commands some of which are timed. They were counted before. */
export function forwardSampled(
  client: Client,
  group: BackendGroup,
  { bytes, start, end }: Span,
  count: number,
): void {
  const { slowLog, counters, secondScanner } = client.context;
  const backend = client.backendOf(group);
  // If another proxy redirects a command, it is sent on, and timed there.
  if (backend.options.isPeer) {
    if (!forwardOver(client, backend, bytes, start, end, count)) refuse(client, backend, count);
    return;
  }
  let number = (counters[COMMANDS_PROCESSED] ?? 0) - count + 1;
  let pos = start;
  let left = count;
  while (left > 0) {
    const untimed = Math.min(left, Math.max(0, slowLog.nextAt - number));
    let next = untimed === left ? end : pos;
    if (untimed < left) {
      for (let i = 0; i < untimed; i++) next = secondScanner.scan(bytes, next, end);
    }
    if (untimed > 0 && !client.forward(backend, untimed, bytes, pos, next)) break;
    pos = next;
    number += untimed;
    left -= untimed;
    if (left === 0) break;
    next = secondScanner.scan(bytes, pos, end);
    const timed = new TimedCall(client, shortened(bytes, secondScanner));
    if (!backend.request(timed, 1, false, bytes, pos, next)) break;
    client.owe(backend, 1);
    slowLog.sampled(number);
    pos = next;
    number++;
    left--;
  }
  refuse(client, backend, left);
}

function refuse(client: Client, backend: BackendConnection, count: number): void {
  if (count === 0) return;
  const error = lossReply(backend, 'unreachable');
  for (let i = 0; i < count; i++) client.reply(error);
}

/** Commands of coordinators, and EXEC, which is timed when it is sent to a server. */
const NEVER_TIMED: ReadonlySet<number> = new Set([COMMAND_ID.EXEC, COMMAND_ID.UMCTL]);

/**
 * Begins to time the present command, if it is one of those that are. Null: it is not timed. This is for commands
 * that are not simply forwarded.
 */
export function timedCommand(
  client: Client,
  { bytes, start, end }: Span,
  id: number,
): TimedCall | null {
  const { slowLog, counters, secondScanner } = client.context;
  const number = counters[COMMANDS_PROCESSED] ?? 0;
  if (number < slowLog.nextAt || NEVER_TIMED.has(id)) return null;
  slowLog.sampled(number);
  secondScanner.scan(bytes, start, end);
  return new TimedCall(client, redactArguments(shortened(bytes, secondScanner)));
}

/** Ends the timing of the present command when it has its reply, which may be in a later turn. */
export function endWhenAnswered(client: Client, timed: TimedCall): void {
  if (client.isAccepting) timed.end();
  else client.whenQuiet(() => timed.end());
}

/**
 * Times a transaction for LATENCY. The slow log does not have EXEC: as in Redis, it has the commands of the
 * transaction, which the servers time. Null: the slow log is off.
 */
export function timedExec(client: Client): TimedCall | null {
  return client.context.slowLog.nextAt === Number.POSITIVE_INFINITY
    ? null
    : new TimedCall(client, null);
}

/** Times a command for several servers. There are few of them, so each is timed. Null: the slow log is off. */
export function timedAlways(client: Client, command: Buffer | null): TimedCall | null {
  const { slowLog, secondScanner } = client.context;
  if (command === null || slowLog.nextAt === Number.POSITIVE_INFINITY) return null;
  secondScanner.scan(command, 0, command.length);
  return new TimedCall(client, shortened(command, secondScanner));
}

/** Passes on the reply to one command, and measures how long it took. */
export class TimedCall implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly unitSize = 1;
  readonly #client: Client;
  readonly #args: readonly Uint8Array[] | null;
  readonly #atMs: number;
  readonly #startMs: number;
  #firstReplyUs = -1;

  /** `args`: the words of the command; null: it is not for the slow log. */
  constructor(client: Client, args: readonly Uint8Array[] | null) {
    const { clock } = client.context;
    this.owner = client.owner;
    this.#client = client;
    this.#args = args;
    this.#atMs = clock.now();
    this.#startMs = clock.monotonicMs();
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (this.#firstReplyUs < 0) this.#firstReplyUs = this.#elapsedUs();
    this.#client.onReplyBytes(source, bytes, start, end, completed);
    if (completed > 0) this.end();
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    this.#client.onReplyLoss(source, count, loss, isCut);
    this.end();
  }

  /** A command that is sent again, perhaps to another proxy, is not timed. */
  forgetLast(): void {}

  end(): void {
    const { session, peer, context } = this.#client;
    const durationUs = this.#elapsedUs();
    context.loop.latency.note('command', durationUs / 1000);
    if (this.#args === null) return;
    context.slowLog.note({
      atMs: this.#atMs,
      durationUs,
      firstReplyUs: this.#firstReplyUs,
      args: this.#args,
      session: session.id,
      peer,
      name: session.name,
    });
  }

  #elapsedUs(): number {
    return Math.round((this.#client.context.clock.monotonicMs() - this.#startMs) * 1000);
  }
}

// Times a sample of the commands for the slow log and LATENCY. Commands are numbered by the counter
// `COMMANDS_PROCESSED`. `slowLog.nextAt` is the number of the next one to time, or `Infinity` if the slow log is
// disabled.
import { COMMAND_ID } from '@undermoon/commands';
import { redactArguments } from '../auth/redaction.ts';
import { isHousekeeping } from '../protocol/housekeeping.ts';
import { isReservedKey } from '../protocol/reserved-names.ts';
import { truncateArguments } from '../protocol/truncate-argument.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import { forwardOver } from './forward-over.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import { isPeerProxy, readsErrors } from './escaped-errors.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';

/** Forwards commands and times those that the slow log samples. The caller has already counted them. */
export function forwardSampled(
  client: Client,
  backend: BackendConnection,
  { bytes, start, end }: Span,
  count: number,
): void {
  const { slowLog, counters, secondScanner } = client.context;
  // Commands for another proxy are timed where they run.
  if (backend.options.kind.isProxy) {
    if (!forwardOver(client, backend, bytes, start, end, count))
      replyUnreachable(client, backend, count);
    return;
  }
  // `number` is that of the command at `pos`. Each iteration forwards the commands before the next sample together, and
  // then the sampled command with a sink of its own.
  let number = (counters[COMMANDS_PROCESSED] ?? 0) - count + 1;
  let pos = start;
  let left = count;
  while (left > 0) {
    const untimed = Math.min(left, Math.max(0, slowLog.nextAt - number));
    let next = untimed === left ? end : pos;
    if (untimed < left) {
      for (let i = 0; i < untimed; i++) next = secondScanner.scan(bytes, next, end);
    }
    if (untimed > 0 && !forwardOver(client, backend, bytes, pos, next, untimed)) break;
    pos = next;
    number += untimed;
    left -= untimed;
    if (left === 0) break;
    next = secondScanner.scan(bytes, pos, end);
    const timed = new TimedCall(client, truncateArguments(bytes, secondScanner));
    // One command, whose reply is not merged with others.
    if (!backend.request(timed, 1, false, bytes, pos, next)) break;
    client.expectReplies(backend, 1);
    slowLog.sampled(number);
    pos = next;
    number++;
    left--;
  }
  // Commands are left only if sending has failed.
  replyUnreachable(client, backend, left);
}

function replyUnreachable(client: Client, backend: BackendConnection, count: number): void {
  if (count === 0) return;
  const error = lossReply(backend, 'unreachable');
  for (let i = 0; i < count; i++) client.reply(error);
}

/** UMCTL comes from coordinators, and EXEC is timed when it is sent to a server. */
const NEVER_TIMED: ReadonlySet<number> = new Set([COMMAND_ID.EXEC, COMMAND_ID.UMCTL]);

/** Starts timing a command that is not simply forwarded. Returns `null` if the slow log does not sample it. */
export function startCommandTimer(
  client: Client,
  { bytes, start, end }: Span,
  id: number,
): TimedCall | null {
  const { slowLog, counters, secondScanner } = client.context;
  const number = counters[COMMANDS_PROCESSED] ?? 0;
  if (number < slowLog.nextAt || NEVER_TIMED.has(id)) return null;
  slowLog.sampled(number);
  secondScanner.scan(bytes, start, end);
  return new TimedCall(client, truncateArguments(bytes, secondScanner));
}

/** Stops the timer when the current command has its reply, which may happen asynchronously. */
export function endAfterReply(client: Client, timed: TimedCall): void {
  // A command that replies asynchronously keeps the client from accepting further ones.
  if (client.isAccepting) timed.end();
  else client.afterReplies(() => timed.end());
}

/**
 * Starts timing a transaction for LATENCY only. As in Redis, the slow log lists the individual commands, which the
 * servers time, rather than EXEC.
 * @returns `null` if the slow log is disabled.
 */
export function startExecTimer(client: Client): TimedCall | null {
  return client.context.slowLog.nextAt === Number.POSITIVE_INFINITY
    ? null
    : new TimedCall(client, null);
}

/**
 * Starts timing a fan-out command. These are rare, so they are not sampled.
 * @returns `null` if the slow log is disabled or `command` is `null`.
 */
export function startFanOutTimer(client: Client, command: Buffer | null): TimedCall | null {
  const { slowLog, secondScanner } = client.context;
  if (command === null || slowLog.nextAt === Number.POSITIVE_INFINITY) return null;
  secondScanner.scan(command, 0, command.length);
  return new TimedCall(client, truncateArguments(command, secondScanner));
}

// Cold path: once per slow command.
/**
 * Checks whether a command is the cluster's own, and so stays out of the slow log. The connection of another proxy
 * carries both its own commands and those of its clients, so there the name and the keys decide.
 */
function isInternal(client: Client, args: readonly Uint8Array[]): boolean {
  if (!client.session.isInternal) return false;
  if (!isPeerProxy(client) || isHousekeeping(Buffer.from(args[0] ?? []).toString())) return true;
  return args.some((arg) => isReservedKey(arg, 0, arg.length));
}

/** Passes the reply to one command on to the client and measures its latency. */
export class TimedCall implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** The number of commands to resend together after a connection loss. */
  readonly unitSize = 1;
  /** Lets a resent command get another sink. It is then not timed, since it may go to another proxy. */
  readonly isReplaceable = true;
  readonly #client: Client;
  readonly #args: readonly Uint8Array[] | null;
  /** The client's name and user when it sent the command. */
  readonly #name: string;
  readonly #user: string | undefined;
  /** When the command was sent, on the wall clock. `#startMs` is the same moment on the monotonic clock. */
  readonly #atMs: number;
  readonly #startMs: number;
  /** Microseconds until the first byte of the reply, or -1 until that has arrived. */
  #firstReplyUs = -1;

  /** @param args The command's arguments, or `null` to omit it from the slow log. */
  constructor(client: Client, args: readonly Uint8Array[] | null) {
    const { clock } = client.context;
    this.owner = client.owner;
    this.#client = client;
    this.#args = args;
    this.#name = client.session.details.name;
    this.#user = isPeerProxy(client) ? undefined : (client.session.principal.user ?? undefined);
    this.#atMs = clock.now();
    this.#startMs = clock.monotonicMs();
  }

  /** Receives a piece of the reply. `completed` is the number of replies that end in it. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (this.#firstReplyUs < 0) this.#firstReplyUs = this.#elapsedUs();
    this.#getSink(source).onReplyBytes(source, bytes, start, end, completed);
    if (completed > 0) this.end();
  }

  /** Called if the reply will not arrive. `isCut` means that a part of it has been delivered. */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    this.#getSink(source).onReplyLoss(source, count, loss, isCut);
    this.end();
  }

  /** Stops the timer, and adds the command to the slow log if it was slow. */
  end(): void {
    const { session, peer, context } = this.#client;
    const durationUs = this.#elapsedUs();
    context.loop.latency.record('command', durationUs / 1000);
    if (this.#args === null) return;
    if (!context.slowLog.isSlow(durationUs) || isInternal(this.#client, this.#args)) return;
    context.slowLog.record({
      atMs: this.#atMs,
      durationUs,
      firstReplyUs: this.#firstReplyUs,
      args: redactArguments(this.#args),
      session: session.id,
      peer,
      name: this.#name,
      user: this.#user,
    });
  }

  /** Returns the client, or the sink in front of it that follows redirects and escapes errors for other proxies. */
  #getSink(source: BackendConnection): ReplySink {
    const client = this.#client;
    const { redirects } = client.context;
    return readsErrors(client, source) ? redirects.getSink(client, source) : client;
  }

  #elapsedUs(): number {
    return Math.round((this.#client.context.clock.monotonicMs() - this.#startMs) * 1000);
  }
}

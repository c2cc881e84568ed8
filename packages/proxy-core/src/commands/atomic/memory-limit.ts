// Runs a committed part on a server that has filled up since its prepare. Nothing but a higher `maxmemory` makes a server
// queue its commands.
//
// The lifted limit is the real one plus `LIFT`, so whoever finds it after a crash can restore it. Every change is sent
// right after a read of the value that it replaces, so an administrator's change in between is seen, and put back.
import { encodeCommand } from '@undermoon/resp';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import { hasErrorCode } from '../../protocol/replies.ts';
import { exchange, type Exchanged, readExec } from './exchange.ts';
import { splitBulks } from './messages.ts';
import type { Server } from './server-calls.ts';

const LIFT = 2n ** 60n;
const GET_LIMIT = encodeCommand(['CONFIG', 'GET', 'maxmemory']);

export function isLifted(limit: string | undefined): boolean {
  return /^\d+$/.test(limit ?? '') && BigInt(limit ?? 0) >= LIFT;
}

function encodeSwap(limit: bigint): Buffer[] {
  return [GET_LIMIT, encodeCommand(['CONFIG', 'SET', 'maxmemory', `${limit}`])];
}

function parseLimit(reply: Buffer | undefined): bigint | null {
  const text = reply === undefined ? '' : String(splitBulks(reply)[1]);
  return /^\d+$/.test(text) ? BigInt(text) : null;
}

export class MemoryLimit {
  readonly #server: Server;
  /** Changes of the limit happen one at a time. */
  #last: Promise<unknown> = Promise.resolve();
  /** True if the replies to a change were lost. */
  mayBeLifted = false;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Like `exchange`, for a transaction that must run. Its EXEC has the index `execAt`. */
  async exchangeWhenFull(
    connection: BackendConnection,
    commands: readonly Buffer[],
    count: number,
    { execAt = -1, clientCount = 1 }: { execAt?: number; clientCount?: number } = {},
  ): Promise<Exchanged> {
    const first = await exchange(this.#server.context, connection, commands, count, {
      clientCount,
    });
    if (!Array.isArray(first) || readExec(first, execAt) !== null) return first;
    if (!first.some((reply) => hasErrorCode(reply, 'OOM'))) return first;
    return (
      (await this.#enqueue(() => this.#lift(connection, commands, count, clientCount))) ?? first
    );
  }

  /** Restores a limit that was left lifted. */
  restore(): Promise<void> {
    return this.#enqueue(async () => {
      const found = await this.#fetch();
      if (found !== null && (found < LIFT || (await this.#put(found - LIFT, found))))
        this.mayBeLifted = false;
    });
  }

  #enqueue<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#last.then(change, change);
    this.#last = result;
    return result;
  }

  async #lift(
    connection: BackendConnection,
    commands: readonly Buffer[],
    count: number,
    clientCount: number,
  ): Promise<Exchanged | null> {
    const found = await this.#fetch();
    if (found === null) return null;
    const limit = found % LIFT;
    const all = [...encodeSwap(limit + LIFT), ...commands, ...encodeSwap(limit)];
    this.mayBeLifted = true;
    const replies = await exchange(this.#server.context, connection, all, count + 4, {
      clientCount,
    });
    if (!Array.isArray(replies)) return replies;
    const [before, during] = [parseLimit(replies[0]), parseLimit(replies.at(-2))];
    const wanted = ((during === limit + LIFT ? before : during) ?? limit) % LIFT;
    if (wanted === limit || (await this.#put(wanted, limit))) this.mayBeLifted = false;
    return replies.slice(2, -2);
  }

  /** Sets the limit, unless it is no longer `expected`. Returns `false` if the server does not answer. */
  async #put(limit: bigint, expected: bigint): Promise<boolean> {
    const replaced = parseLimit((await this.#send(encodeSwap(limit)))?.[0]);
    if (replaced === null) return false;
    return replaced === expected || replaced % LIFT === limit || this.#put(replaced % LIFT, limit);
  }

  async #fetch(): Promise<bigint | null> {
    return parseLimit((await this.#send([GET_LIMIT]))?.[0]);
  }

  async #send(commands: readonly Buffer[]): Promise<Buffer[] | null> {
    const { context, group } = this.#server;
    const connection = context.dedicated.control(group.address);
    const replies = await exchange(context, connection, commands, commands.length, {
      isInternal: true,
    });
    return Array.isArray(replies) ? replies : null;
  }
}

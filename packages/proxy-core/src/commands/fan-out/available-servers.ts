// Queries that do not need every server. See `brief-wait.ts`.
import { SLOT_NONE } from '@undermoon/commands';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { waitBriefly } from '../../backend/brief-wait.ts';
import { ERROR_PREFIX_BYTES, UNAVAILABLE_ERROR } from '../../protocol/failure-replies.ts';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { Client, LocalClient } from '../../request/context.ts';
import { fetchReplies } from './fan-out-call.ts';

type Replies = readonly Buffer[];

/** The commands that were sent to one server. It is late once it has left a request unanswered for `briefWaitMs`. */
interface Query {
  readonly replies: Promise<Replies>;
  /** Resolves with `null` if the server is late. */
  readonly inTime: Promise<Replies | null>;
}

/** Checks whether a reply says that its server was unavailable. */
export function isUnavailable(reply: Buffer): boolean {
  return UNAVAILABLE_ERROR.test(reply.toString('latin1', 0, ERROR_PREFIX_BYTES));
}

/**
 * Sends commands that any server can handle to the first of `groups`, and to the next one whenever a server is late or
 * unavailable (hedged requests). If none is available, resolves with the errors of the first.
 */
export async function fetchFromAny(
  client: LocalClient,
  groups: readonly BackendGroup[],
  commands: readonly Buffer[],
): Promise<Replies> {
  const queries: Query[] = [];
  for (const group of groups) {
    if (client.underlying.isClosed) break;
    const query = startQuery(client, group, commands);
    queries.push(query);
    const replies = await query.inTime;
    if (isUsable(replies)) return replies;
  }
  return awaitFirstUsable(queries);
}

/**
 * Sends a command to every server, and resolves with the replies of those that are available in time. If there are
 * none, it resolves with the first reply that does arrive, or with an error.
 */
export async function fetchFromAvailable(client: Client, command: Buffer): Promise<Replies> {
  const queries = client.context.servers.map((group) => startQuery(client, group, [command]));
  const inTime = await Promise.all(queries.map((query) => query.inTime));
  const usable = inTime.filter(isUsable).flat();
  return usable.length > 0 ? usable : awaitFirstUsable(queries);
}

function startQuery(client: LocalClient, group: BackendGroup, commands: readonly Buffer[]): Query {
  const { clock, options } = client.context;
  const connection = client.underlying.getBackend(group, SLOT_NONE);
  const replies = fetchReplies(
    client,
    // The target is unused, because the connections are given.
    commands.map((command) => ({ target: 0, command })),
    commands.map(() => connection),
  );
  // A full connection gets no time limit. Otherwise clients could keep adding commands to it without backpressure.
  const inTime = connection.isFull
    ? replies
    : waitBriefly(clock, connection, options.briefWaitMs, replies);
  return { replies, inTime };
}

function isUsable(replies: Replies | null): replies is Replies {
  return replies !== null && !replies.some(isUnavailable);
}

/** Resolves with the first usable replies, however late. If there are none, resolves with those of the first query. */
function awaitFirstUsable(queries: readonly Query[]): Promise<Replies> {
  return new Promise((resolve) => {
    const checked = queries.map(async (query) => {
      const replies = await query.replies;
      if (isUsable(replies)) resolve(replies);
      return replies;
    });
    void Promise.all(checked).then(([first = [REPLY_SLOT_DOWN]]) => resolve(first));
  });
}

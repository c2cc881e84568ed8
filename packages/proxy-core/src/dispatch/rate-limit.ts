// Enforces `maxCommandsPerSecond` by backpressure: a client over the limit is not read from until its turn comes.
import { hrtime } from 'node:process';
import { COMMAND_FLAG, COMMAND_ID, hasFlag, lookupCommand } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { isServiceProbe } from '../auth/authorize.ts';
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import type { UserUsage } from '../auth/user-usage.ts';
import type { Client } from '../request/context.ts';

/** The parked clients of each user on this thread, in the order of their turns. Each user's queue has one timer. */
const queues = new WeakMap<UserUsage, Set<Client>>();

/**
 * Counts a command, once however often it is dispatched. Parks the client and returns `true` if it has to wait.
 * @param scanner The scanner that has just read the command, or `null` for a key command, which is never exempt, that
 * the fast path has recognized without a full scan.
 */
export function parkForRate(
  client: Client,
  scanner: RequestScanner | null,
  bytes: Buffer,
): boolean {
  const { limitedUser: user } = client.session;
  // A user from the proxy's settings has no `usage` counters, and no limits.
  if (user === null || user.usage === null) return false;
  // The commands that a plugin sends are free.
  if (client.session.isCommandCharged || client.session.isPlugin) return false;
  if (scanner !== null && isExempt(client, scanner, bytes)) return false;
  const { usage, maxCommandsPerSecond } = user;
  client.session.isCommandCharged = usage.takeCommand(maxCommandsPerSecond, getNow);
  if (client.session.isCommandCharged) return false;
  client.park();
  enqueue(client, usage, usage.getWaitMs(maxCommandsPerSecond, getNow));
  return true;
}

function getNow(): bigint {
  return hrtime.bigint();
}

function isExempt({ session }: Client, scanner: RequestScanner, bytes: Buffer): boolean {
  // An inline command is dispatched again as a RESP array.
  if (scanner.isInline || scanner.argc === 0) return true;
  // Peers and coordinators can start out as the default user, whose limit must not delay their health checks (UMCTL
  // PROBE), admin commands or logins.
  const id = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  if (isServiceProbe(id, bytes, scanner)) return true;
  if (id === COMMAND_ID.UMCTL) return hasPermissions(session.principal, PERMISSION.CONTROL);
  return id >= 0 && hasFlag(id, COMMAND_FLAG.NO_AUTH);
}

/** Adds a parked client to its user's queue. The first client starts the timer, which runs until the queue is empty. */
function enqueue(client: Client, usage: UserUsage, waitMs: number): void {
  const existing = queues.get(usage);
  if (existing !== undefined) {
    existing.add(client);
    return;
  }
  const queue = new Set([client]);
  queues.set(usage, queue);
  const { clock, loop } = client.context;
  const onTimer = (): void => {
    const nextMs = resumeInTurn(queue, usage);
    loop.output.flush();
    if (nextMs > 0) clock.after(nextMs, onTimer);
    else queues.delete(usage);
  };
  clock.after(waitMs, onTimer);
}

/**
 * Resumes clients until one has to wait. A client that uses up the credit rejoins the queue at its end.
 * @returns The time to wait, or 0 if the queue is empty.
 */
function resumeInTurn(queue: Set<Client>, usage: UserUsage): number {
  for (const client of queue) {
    // 0 means no wait: the client has closed, or its user no longer has a limit.
    const perSecond = client.isClosed ? 0 : (client.session.limitedUser?.maxCommandsPerSecond ?? 0);
    const waitMs = perSecond === 0 ? 0 : usage.getWaitMs(perSecond, getNow);
    if (waitMs > 0) return waitMs;
    queue.delete(client);
    client.unpark();
  }
  return 0;
}

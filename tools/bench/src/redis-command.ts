import { setTimeout as wait } from 'node:timers/promises';
import { encodeCommand, getReplyText, type RespValue } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import type { LoadDestination } from './load.ts';
import type { MeasuredProcess } from './measured-process.ts';

const BATCH_SIZE = 100;
const READY_TIMEOUT_MS = 15_000;
/** Timeout per command. A server that has just started may never reply. */
const REPLY_TIMEOUT_MS = 10_000;

/** Sends one command on a new connection. Rejects on an error reply or a timeout. */
export async function sendRedisCommand(
  port: number,
  ...args: readonly string[]
): Promise<RespValue> {
  await using client = await RawClient.connect({ port });
  const timer = setTimeout(() => void client.close(), REPLY_TIMEOUT_MS);
  const reply = await client.command(...args).finally(() => clearTimeout(timer));
  if (reply.type === 'error') throw new Error(`${args[0] ?? ''}: ${reply.value}`);
  return reply;
}

/** Sends commands with the destination's login and database. Rejects if a reply contains an error or lacks a value. */
export async function sendAll(
  { port, login, database }: Pick<LoadDestination, 'port' | 'login' | 'database'>,
  commands: readonly string[][],
): Promise<void> {
  await using client = await RawClient.connect({ port });
  const send = async (batch: readonly string[][]): Promise<void> => {
    await client.send(Buffer.concat(batch.map((args) => encodeCommand(args))));
    for (const [index, reply] of (await client.replies(batch.length)).entries()) {
      if (!hasValue(reply))
        throw new Error(`${batch[index]?.[0]} on port ${port} returned ${JSON.stringify(reply)}`);
    }
  };
  if (login !== undefined) await send([['AUTH', login.user, login.password]]);
  if (database !== undefined) await send([['SELECT', `${database}`]]);
  for (let i = 0; i < commands.length; i += BATCH_SIZE)
    await send(commands.slice(i, i + BATCH_SIZE));
}

/** Checks that a reply has neither an error nor a null, and no empty array. */
export function hasValue(reply: RespValue): boolean {
  if (reply.type === 'array') return reply.items.length > 0 && reply.items.every(hasValue);
  return reply.type !== 'error' && reply.type !== 'null';
}

/** Polls until the server replies to a command and `isReady` accepts the reply. */
export async function waitForReply(
  port: number,
  server: MeasuredProcess,
  args: readonly string[],
  isReady: (text: string) => boolean = () => true,
  timeoutMs: number = READY_TIMEOUT_MS,
): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      if (isReady(getReplyText(await sendRedisCommand(port, ...args)) ?? '')) return;
    } catch (error) {
      if (performance.now() > deadline) throw notReady(port, server, error);
    }
    if (server.child.exitCode !== null || performance.now() > deadline)
      throw notReady(port, server);
    await wait(5);
  }
}

function notReady(port: number, server: MeasuredProcess, cause?: unknown): Error {
  return new Error(`the server on port ${port} is not ready; last output:\n${server.output}`, {
    cause,
  });
}

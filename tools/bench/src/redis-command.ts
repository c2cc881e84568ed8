import { setTimeout as wait } from 'node:timers/promises';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import type { MeasuredProcess } from './measured-process.ts';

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

/** Polls until the server replies to a command and `isReady` accepts the reply. */
export async function waitForReply(
  port: number,
  server: MeasuredProcess,
  args: readonly string[],
  isReady: (text: string) => boolean = () => true,
): Promise<void> {
  const deadline = performance.now() + READY_TIMEOUT_MS;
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

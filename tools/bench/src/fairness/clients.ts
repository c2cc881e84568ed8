import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import { getErrorMessage } from '@undermoon/runtime';
import { RawClient } from '@undermoon/testkit';
import { type Route, VALUE } from './subjects.ts';

const READ_PAUSE_MS = 20;
const TIMEOUT_MS = 120_000;

export interface Sample {
  readonly durationMs: number;
  /** The slowest `GET` of a bystander. */
  readonly slowestMs: number;
  readonly errors: readonly string[];
}

/**
 * Sends a command `count` times in one pipeline, and rejects at the first reply that differs from `reply`. Replies are
 * compared as bytes, because decoding them would take longer than a cheap command does.
 */
export async function runJob(
  port: number,
  args: readonly string[],
  reply: string,
  count: number,
): Promise<void> {
  const command = encodeCommand(args);
  let expected = Buffer.alloc(count * reply.length, reply);
  const socket = connect({ host: '127.0.0.1', port, noDelay: true, timeout: TIMEOUT_MS });
  socket.on('timeout', () => socket.destroy(new Error('a job timed out')));
  socket.write(Buffer.alloc(count * command.length, command));
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    if (!chunk.equals(expected.subarray(0, chunk.length)))
      throw new Error(`a job received ${/^-.*/m.exec(chunk.toString())?.[0] ?? 'a wrong reply'}`);
    expected = expected.subarray(chunk.length);
    if (expected.length === 0) return;
  }
  throw new Error('the connection of a job was closed');
}

/** Times the tasks that `start` returns, while one bystander for each route keeps sending `GET`. */
export async function observe(
  routes: readonly Route[],
  start: () => readonly Promise<unknown>[],
): Promise<Sample> {
  const errors: string[] = [];
  const record = (error: unknown): void => void errors.push(getErrorMessage(error));
  const finished = new AbortController();
  let slowestMs = 0;
  const read = async (client: RawClient, key: string): Promise<void> => {
    while (!finished.signal.aborted) {
      const sentAt = performance.now();
      const timer = setTimeout(() => void client.close(), TIMEOUT_MS);
      const reply = await client.command('GET', key).finally(() => clearTimeout(timer));
      slowestMs = Math.max(slowestMs, performance.now() - sentAt);
      if (getReplyText(reply) !== VALUE) errors.push(`GET returned ${JSON.stringify(reply)}`);
      await sleep(READ_PAUSE_MS);
    }
    await client.close();
  };
  const readers: Promise<void>[] = [];
  for (const { port, key } of routes)
    readers.push(read(await RawClient.connect({ port }), key).catch(record));
  const startedAt = performance.now();
  await Promise.all(start().map((task) => task.catch(record)));
  const durationMs = performance.now() - startedAt;
  finished.abort();
  await Promise.all(readers);
  return { durationMs, slowestMs, errors };
}

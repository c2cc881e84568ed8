import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import type { MixCommand } from '../command-line.ts';
import { flood } from '../load.ts';
import { sumCpuUs } from '../os-counters.ts';
import type { LoadPart } from '../redis-benchmark.ts';
import { formatMedian, interleave } from './interleave.ts';
import { createPart, formatKeyIndex, type MixRow } from './mix-rows.ts';
import type { Subject } from './testbed.ts';

const BATCH_SIZE = 100;
const PING = createPart(['PING']);

/** Returns the CPU time per request in µs, for each subject and round. Rejects on an error reply. */
export async function measureRow(
  { name, part, requests }: Pick<MixRow, 'name' | 'part' | 'requests'>,
  subjects: readonly Subject[],
  { rounds, scale }: MixCommand,
): Promise<number[][]> {
  const count = Math.ceil((requests * scale) / part.pipeline) * part.pipeline;
  // valkey-benchmark counts each command of a sequence as a request.
  const commandCount = count * splitSequence(part.command).length;
  const samples = await interleave(subjects, rounds, async (subject) => {
    // Each sample opens new connections, and their TLS handshakes cost as much as thousands of requests.
    const handshakesUs =
      subject.caFile === undefined ? 0 : await measureCpuUs(PING, 3 * PING.connections, subject);
    return ((await measureCpuUs(part, commandCount, subject)) - handshakesUs) / count;
  });
  process.stderr.write(`${name}: ${samples.map(formatMedian).join(', ')} µs\n`);
  return samples;
}

async function measureCpuUs(part: LoadPart, requests: number, subject: Subject): Promise<number> {
  const beforeUs = sumCpuUs(subject.pids);
  await flood([part], requests, subject);
  return sumCpuUs(subject.pids) - beforeUs;
}

/** Sends the row's request once, because valkey-benchmark overlooks missing keys and errors inside arrays. */
export async function checkRow({ part }: MixRow, subjects: readonly Subject[]): Promise<void> {
  const args = part.command.map((arg, i) =>
    arg.replace('__rand_int__', formatKeyIndex(i)).replace('__rand_1st__', formatKeyIndex(0)),
  );
  for (const subject of subjects) await sendAll(subject, splitSequence(args));
}

/** Sends commands with the subject's login and database. Rejects if a reply contains an error or lacks a value. */
export async function sendAll(
  { port, login, database }: Subject,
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

function hasValue(reply: RespValue): boolean {
  if (reply.type === 'array') return reply.items.length > 0 && reply.items.every(hasValue);
  return reply.type !== 'error' && reply.type !== 'null';
}

function splitSequence(args: readonly string[]): string[][] {
  const end = args.indexOf(';');
  return end === -1 ? [[...args]] : [args.slice(0, end), ...splitSequence(args.slice(end + 1))];
}

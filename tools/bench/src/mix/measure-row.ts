import type { MixCommand } from '../command-line.ts';
import { flood } from '../load.ts';
import { sumCpuUs } from '../os-counters.ts';
import type { LoadPart } from '../redis-benchmark.ts';
import { sendAll } from '../redis-command.ts';
import { formatMedian, interleave, selectFigure } from './interleave.ts';
import { createPart, formatKeyIndex, type MixRow } from './mix-rows.ts';
import type { Subject } from './testbed.ts';

const PING = createPart(['PING']);

/** Returns the CPU time per request in µs, for each subject and round. Rejects on an error reply. */
export async function measureRow(
  { name, part, requests }: Pick<MixRow, 'name' | 'part' | 'requests'>,
  subjects: readonly Subject[],
  { rounds, scale }: MixCommand,
): Promise<Record<'cpuUs' | 'serverCpuUs', number[][]>> {
  const count = Math.ceil((requests * scale) / part.pipeline) * part.pipeline;
  // valkey-benchmark counts each command of a sequence as a request.
  const commandCount = count * splitSequence(part.command).length;
  const series = await interleave(subjects, rounds, async (subject) => {
    // Each sample opens new connections, and their TLS handshakes cost as much as thousands of requests.
    const [handshakesUs] =
      subject.caFile === undefined ? [0] : await measureCpuUs(PING, 3 * PING.connections, subject);
    const [cpuUs, serverCpuUs] = await measureCpuUs(part, commandCount, subject);
    return { cpuUs: (cpuUs - handshakesUs) / count, serverCpuUs: serverCpuUs / count };
  });
  const cpuUs = selectFigure(series, 'cpuUs');
  process.stderr.write(`${name}: ${cpuUs.map(formatMedian).join(', ')} µs\n`);
  return { cpuUs, serverCpuUs: selectFigure(series, 'serverCpuUs') };
}

/** Returns the CPU time of the subject's `pids`, and that of its `serverPids`. */
async function measureCpuUs(
  part: LoadPart,
  requests: number,
  subject: Subject,
): Promise<[number, number]> {
  const { pids, serverPids = [] } = subject;
  const [beforeUs, serverBeforeUs] = [sumCpuUs(pids), sumCpuUs(serverPids)];
  await flood([part], requests, subject);
  return [sumCpuUs(pids) - beforeUs, sumCpuUs(serverPids) - serverBeforeUs];
}

/** Sends the row's request once, because valkey-benchmark overlooks missing keys and errors inside arrays. */
export async function checkRow({ part }: MixRow, subjects: readonly Subject[]): Promise<void> {
  const args = part.command.map((arg, i) =>
    arg.replace('__rand_int__', formatKeyIndex(i)).replace('__rand_1st__', formatKeyIndex(0)),
  );
  for (const subject of subjects) await sendAll(subject, splitSequence(args));
}

function splitSequence(args: readonly string[]): string[][] {
  const end = args.indexOf(';');
  return end === -1 ? [[...args]] : [args.slice(0, end), ...splitSequence(args.slice(end + 1))];
}

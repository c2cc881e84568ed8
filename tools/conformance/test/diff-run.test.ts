import { encodeCommand } from '@undermoon/resp';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type DiffResult, runDiff, formatDifference } from '../src/diff/diff-run.ts';
import { findKnownDifference, getKnownDifferences } from '../src/diff/known-differences.ts';
import type { Port } from '../src/diff/port.ts';
import { ReplyConnection } from '../src/diff/reply-connection.ts';
import { createSingleUnit, createRequest } from '../src/diff/program.ts';
import { Runner } from '../src/diff/runner.ts';
import { type Servers, startServers } from '../src/diff/servers.ts';

/** The long tier runs `pnpm conformance diff` with a new seed every time. */
const SEED = Number(process.env['DIFF_SEED'] ?? 1);
const REQUESTS = 4000;
const COVERED_MIN = 0.95;

function run(seed: number, port: Port): Promise<DiffResult> {
  return runDiff({
    seed,
    port,
    hasMore: (requests) => requests < REQUESTS,
    differencesMax: 3,
    note: () => undefined,
  });
}

describe.each([
  ['the proxy answers as Redis Cluster with one shard', 'cluster'] as const,
  [
    'the standalone port before two shards answers as Redis without cluster mode',
    'standalone',
  ] as const,
])('%s', (_title, port) => {
  // A failing run takes longer, because it shrinks the program.
  test(`random commands, seed ${SEED}`, { timeout: 240_000 }, async () => {
    const { differences, coverage } = await run(SEED, port);
    expect(differences.map(formatDifference).join('\n')).toBe('');
    expect(coverage.covered / coverage.supported).toBeGreaterThan(COVERED_MIN);
  });
});

describe.each(['cluster', 'standalone'] as const)('on the %s port', (port) => {
  let servers: Servers;
  beforeAll(async () => {
    servers = await startServers(port);
  });
  afterAll(() => servers.stop());

  test('expired keys count on both sides until a command accesses them', async () => {
    const runner = new Runner(servers.ours, servers.theirs, []);
    await runner.reset();
    const lines = [
      ['SET a 1 EXAT 1', 'set'],
      ['SET b 1 PXAT 1', 'set'],
      ['DBSIZE', 'dbsize'],
      ['GET a', 'get'],
      ['DBSIZE', 'dbsize'],
      ['CLUSTER COUNTKEYSINSLOT 1', 'cluster|countkeysinslot'],
      ['DBSIZE', 'dbsize'],
      ['SET a 1 EXAT 1', 'set'],
      ['RANDOMKEY', 'randomkey'],
      ['DBSIZE', 'dbsize'],
    ] as const;
    const units = lines.map(([line, name]) => {
      const args = line.split(' ').map((arg) => Buffer.from(arg));
      return createSingleUnit(0, createRequest(args, false), 'exact', [name]);
    });
    // With active expiry enabled, the server would remove such keys ten times a second.
    for (let i = 0; i < 200; i++) expect(await runner.runBatch({ units, cutSeed: i })).toBe(null);
  });

  const list = getKnownDifferences(port);
  test.each(list)('still reproduces the known difference: $name', async (known) => {
    const [ours, theirs] = await Promise.all(
      [servers.ours, servers.theirs].map((side) => lastReply(side.address, known.example)),
    );
    const text = `[0] ${known.example.at(-1)?.join(' ')}`;
    expect(findKnownDifference(list, text, ours ?? Buffer.of(), theirs ?? Buffer.of())).toBe(known);
    expect(ours?.toString()).not.toBe(theirs?.toString());
  });
});

async function lastReply(
  address: string,
  commands: readonly (readonly string[])[],
): Promise<Buffer | undefined> {
  const connection = await ReplyConnection.open(address);
  await connection.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  const replies = await connection.take(commands.length, 5000);
  connection.close();
  return replies.at(-1);
}

import { encodeCommand } from '@undermoon/resp';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { runDiff, formatDifference } from '../src/diff/diff-run.ts';
import {
  findKnownDifference,
  getKnownDifferences,
  getUserDifferences,
  type KnownDifference,
} from '../src/diff/known-differences.ts';
import { ReplyConnection } from '../src/diff/reply-connection.ts';
import { createSingleUnit, createRequest } from '../src/diff/program.ts';
import { Runner } from '../src/diff/runner.ts';
import { type Servers, startServers } from '../src/diff/servers.ts';

/** The long tier runs `pnpm conformance diff` with a new seed every time. */
const SEED = Number(process.env['DIFF_SEED'] ?? 1);
/** Number of requests for each combination of port, user and path. */
const REQUESTS = 1000;
const COVERED_MIN = 0.95;

describe.each([
  ['the proxy answers as Redis Cluster with one shard', 'cluster', 'acl'],
  [
    'the standalone port before two shards answers as Redis without cluster mode',
    'standalone',
    'tenant',
  ],
] as const)('%s', (_title, port, restricted) => {
  const variants = (['default', restricted] as const).flatMap((user) =>
    [false, true].map((forcesSlowPath) => ({ user, forcesSlowPath })),
  );
  // A failing run takes longer, because it shrinks the program.
  test(`random commands on both paths, seed ${SEED}`, { timeout: 240_000 }, async () => {
    const results = await Promise.all(
      variants.map((variant, i) =>
        runDiff({
          ...variant,
          seed: SEED + i,
          port,
          hasMore: (requests) => requests < REQUESTS,
          differencesMax: 1,
          note: () => undefined,
        }),
      ),
    );
    const report = results.flatMap(({ differences }, i) =>
      differences.map((found) => `${JSON.stringify(variants[i])}, ${formatDifference(found)}`),
    );
    expect(report.join('\n')).toBe('');
    const { supported, missing } = results[0]!.coverage;
    const uncovered = missing.filter((name) =>
      results.every(({ coverage }) => coverage.missing.includes(name)),
    );
    expect(1 - uncovered.length / supported).toBeGreaterThan(COVERED_MIN);
  });
});

describe.each(['cluster', 'standalone'] as const)('on the %s port', (port) => {
  let servers: Servers;
  beforeAll(async () => {
    servers = await startServers({ port });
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
    expect(await reproduce(servers, list, known)).toBe(known);
  });
});

test.each(['acl', 'tenant'] as const)(
  'still reproduces the known differences for --user %s',
  async (user) => {
    const servers = await startServers({ port: 'standalone', user });
    onTestFinished(() => servers.stop());
    const list = getUserDifferences(user);
    for (const known of list) expect(await reproduce(servers, list, known)).toBe(known);
  },
);

/** Runs the example of `known`, and returns the entry of `list` that explains the replies if they differ. */
async function reproduce(
  servers: Servers,
  list: readonly KnownDifference[],
  known: KnownDifference,
): Promise<KnownDifference | null> {
  const [ours, theirs] = await Promise.all(
    [servers.ours, servers.theirs].map((side) => lastReply(side.address, known.example)),
  );
  const text = known.example
    .map((args) => args.map((arg) => Buffer.from(arg)))
    .map((args) => `[0] ${createRequest(args, false).text}`)
    .join('; ');
  if (ours?.toString() === theirs?.toString()) return null;
  return findKnownDifference(list, text, ours ?? Buffer.of(), theirs ?? Buffer.of());
}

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

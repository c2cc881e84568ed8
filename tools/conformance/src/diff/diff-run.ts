import { readCommandList } from './command-list.ts';
import { type Coverage, CoverageCounter } from './coverage.ts';
import { ProgramGenerator } from './generator.ts';
import { getKnownDifferences, getUserDifferences } from './known-differences.ts';
import { type Batch, formatProgram } from './program.ts';
import { type Difference, Runner } from './runner.ts';
import { addServerCommands } from './server-commands.ts';
import { type ServerOptions, startServers } from './servers.ts';
import { shrink } from './shrink.ts';
import { listExcludedCommands, TENANT_SCANS } from './users.ts';

/** Options of a differential test run. */
export interface DiffRunOptions extends ServerOptions {
  readonly seed: number;
  readonly hasMore: (requests: number) => boolean;
  /** The run stops after this many differences. */
  readonly differencesMax: number;
  readonly note: (line: string) => void;
}

/** A difference with the shortest program found to reproduce it. */
export interface FoundDifference extends Difference {
  /** A run with this seed reproduces the difference in its first round. */
  readonly seed: number;
  readonly program: readonly string[];
}

/** The outcome of a run. */
export interface DiffResult {
  readonly seed: number;
  readonly rounds: number;
  readonly batches: number;
  readonly coverage: Coverage;
  /** Number of occurrences of each known difference. */
  readonly known: Readonly<Record<string, number>>;
  readonly differences: readonly FoundDifference[];
}

/** Keeps reproductions short. Each round starts with empty servers and its own seed. */
const BATCHES_PER_ROUND = 300;
const BATCHES_PER_DATA_CHECK = 25;
const SHRINK_TRIES_MAX = 200;

/** Runs random programs on both sides until `hasMore` returns `false`. */
export async function runDiff(options: DiffRunOptions): Promise<DiffResult> {
  const { database = 0, user = 'default' } = options;
  const isUnsharded = options.shape?.sharding === false;
  const servers = await startServers(options);
  const all = await addServerCommands(readCommandList(), servers.theirs.address, options.port);
  const excluded = [
    // These would leave the database.
    ...(database === 0 && !isUnsharded ? [] : ['select', 'reset']),
    ...listExcludedCommands(user, all.isValkey),
    // They succeed with a broker, which stores users and settings. The reference has no files for them.
    ...(options.shape === undefined ? [] : ['acl|save', 'config|rewrite']),
  ];
  const supported = all.supported.filter(({ name }) => !excluded.includes(name));
  // A transaction with a script runs as a mirrored user, which has no admin commands. See docs/security/users.md.
  const isMirrored = database !== 0 || isUnsharded || user !== 'default';
  const notInTransaction = new Set([
    ...(user === 'tenant' ? TENANT_SCANS : all.admin),
    // COPY with "DB 0" then names another database, which the proxy rejects in a transaction. See docs/guides/standalone-port.md.
    ...(database === 0 ? [] : ['copy']),
  ]);
  const list = { ...all, supported, ...(isMirrored && { notInTransaction }) };
  const runner = new Runner(servers.ours, servers.theirs, [
    ...getKnownDifferences(options.port).filter(
      ({ name }) => !isUnsharded || !/slots|servers/.test(name),
    ),
    ...getUserDifferences(user),
  ]);
  const coverage = new CoverageCounter(all);
  const known: Record<string, number> = {};
  const differences: FoundDifference[] = [];
  let rounds = 0;
  let batches = 0;
  const watcher = {
    onBatch(batch: Batch): void {
      coverage.add(batch);
      batches++;
    },
    onKnownDifference({ name }: { name: string }): void {
      known[name] = (known[name] ?? 0) + 1;
    },
  };
  const hasMore = (): boolean =>
    options.hasMore(coverage.requests) && differences.length < options.differencesMax;
  try {
    while (hasMore()) {
      const seed = options.seed + rounds++;
      // The programs for the cluster port mix the keys of all slots.
      const generator = new ProgramGenerator(seed, list, isUnsharded ? 'cluster' : options.port);
      const sent: Batch[] = [];
      let found: Difference | null = null;
      await runner.reset();
      while (sent.length < BATCHES_PER_ROUND && found === null && hasMore()) {
        const batch = generator.nextBatch();
        sent.push(batch);
        found = await runner.runBatch(batch, watcher);
        if (sent.length % BATCHES_PER_DATA_CHECK === 0) found ??= await runner.compareData();
      }
      found ??= await runner.compareData();
      if (found === null) continue;
      const shortest = await shrink(
        sent,
        (program) => reproduces(runner, program, found),
        SHRINK_TRIES_MAX,
      );
      const difference = { ...found, seed, program: formatProgram(shortest) };
      differences.push(difference);
      options.note(formatDifference(difference));
    }
  } finally {
    await servers.stop();
  }
  return { seed: options.seed, rounds, batches, coverage: coverage.result(), known, differences };
}

/** Formats a difference for display. */
export function formatDifference(difference: FoundDifference): string {
  return [
    `seed ${difference.seed}: ${difference.kind} differs at ${truncate(difference.at)}`,
    ...difference.program.slice(-PROGRAM_LINES_MAX).map((line) => `    ${line}`),
    `  ours:   ${truncate(difference.ours)}`,
    `  theirs: ${truncate(difference.theirs)}`,
  ].join('\n');
}

const PROGRAM_LINES_MAX = 60;
const LINE_CHARS_MAX = 1500;

function truncate(text: string): string {
  return text.length <= LINE_CHARS_MAX ? text : `${text.slice(0, LINE_CHARS_MAX)}…`;
}

async function reproduces(
  runner: Runner,
  program: readonly Batch[],
  expected: Difference,
): Promise<boolean> {
  await runner.reset();
  for (const batch of program) {
    const found = await runner.runBatch(batch);
    if (found !== null) return isSimilar(found, expected);
  }
  const found = expected.kind === 'data' ? await runner.compareData() : null;
  return found !== null && isSimilar(found, expected);
}

/** Compares loosely, because removing requests while shrinking can change values and sizes. */
function isSimilar(a: Difference, b: Difference): boolean {
  if (a.kind !== b.kind) return false;
  return (
    a.kind === 'data' || (isSimilarReply(a.ours, b.ours) && isSimilarReply(a.theirs, b.theirs))
  );
}

const ERROR_PREFIX_CHARS = 12;

function isSimilarReply(a: string, b: string): boolean {
  const length = a.startsWith('"-') ? ERROR_PREFIX_CHARS : 2;
  return a.slice(0, length) === b.slice(0, length);
}

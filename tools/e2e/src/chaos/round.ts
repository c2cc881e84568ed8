import { copyFileSync, cpSync, existsSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { getErrorMessage } from '@undermoon/runtime';
import type { Dial } from '../databases.ts';
import { BACKUP_DIR, type ChaosBackup } from './chaos-backup.ts';
import type { ChaosCluster } from './chaos-cluster.ts';
import { Clients, type ClientsOptions } from './clients.ts';
import { assertOnlyDatabase } from './contents.ts';
import { LAB_DIR, logEvent } from './enter-lab.ts';
import {
  checkHistory,
  findLongestPauseMs,
  isAcknowledgedWrite,
  type Operation,
} from './history.ts';
import { JobQueue } from './job-queue.ts';
import { PipeliningClients } from './pipeline-order.ts';
import type { PreloadedKeys } from './preloaded-keys.ts';
import { type Copies, type Interventions, recover } from './recover.ts';

const SETTLE_MS = 60_000;
const READ_MS = 20_000;
const LIGHT_PACE = { writePauseMs: 300, readPauseMs: 1500, retryPauseMs: 1000 };

/** A broken guarantee: a `Violation` of the history, a failed recovery, or an unmet expectation of a scenario. */
export interface Failure {
  readonly kind: string;
  readonly message: string;
  readonly key?: string;
  readonly evidence?: readonly Operation[];
}

/** Fails a round with a failure of this kind. */
export class CheckError extends Error {
  readonly kind: string;

  constructor(kind: string, message: string) {
    super(message);
    this.kind = kind;
  }
}

export interface RoundResult {
  readonly acknowledged: number;
  readonly lost: number;
  /** Writes that a forced failover has lost. They are not included in `lost` and `lossMs`. */
  readonly givenUp: number;
  /** Those of `givenUp` that were on the former replica that `status` named. */
  readonly restorable: number;
  /** The largest `lossMs` of any list. */
  readonly lossMs: number;
  /** Summed over the lists. A round without any has tested no failover. */
  readonly masterChanges: number;
  /** Number of jobs that workers moved between lists. */
  readonly moves: number;
  /** The longest time without an acknowledged write to one list, counted from when `inject` had finished. */
  readonly outageMs: number;
  /** The commands that an operator had to run. */
  readonly interventions: readonly string[];
  /** Time from healing all faults until the cluster was healthy, or `null` if it did not recover. */
  readonly recoveryMs: number | null;
  /** Whether a restore of the newest point matched the cluster. `null` without a backup or a recovery. */
  readonly isRestored: boolean | null;
  readonly failures: readonly Failure[];
  /** The directory with the logs and the history, or `null` if the round passed. */
  readonly evidenceDir: string | null;
}

export interface RoundOptions {
  /** A healthy cluster. */
  readonly cluster: ChaosCluster;
  /** See `checkHistory`. Applies only to `async` durability. */
  readonly maxLossMs: number;
  /** Keys that must all be intact afterwards. */
  readonly preloaded: PreloadedKeys;
  /** A running backup, whose newest point must equal the cluster afterwards. */
  readonly backup?: ChaosBackup | undefined;
  /** Runs only these clients, and none on the standalone ports. Default: all clients. */
  readonly clients?: Omit<ClientsOptions, 'nodes'> | undefined;
  /** Whether the cluster promises to recover from the faults without an operator. Default: `false`. */
  readonly isTolerated?: boolean;
  /** Runs the clients at about a fifth of their pace, which leaves CPU time for others. Default: `false`. */
  readonly isLight?: boolean;
  /** How the clients connect. Default: `cluster.dial`. */
  readonly dial?: Dial;
  /** Waits for the recovery. Default: `recover`, whose operator helps if necessary. */
  readonly recover?: typeof recover;
  /** Injects faults while clients run. It need not heal them. An exception fails the round. */
  readonly inject: (clients: Clients) => Promise<void>;
}

/** Injects faults under load, heals them, waits for the cluster to recover, and checks what the clients observed. */
export async function runRound(options: RoundOptions): Promise<RoundResult> {
  const { cluster, preloaded, backup, inject, dial = cluster.dial, isLight = false } = options;
  const maxLossMs = cluster.options.durability === 'async' ? options.maxLossMs : null;
  const failures: Failure[] = [];
  const attempt = attemptStep.bind(null, failures);
  const { database, proxyAddresses: nodes } = cluster;
  const clients = new Clients({
    ...(isLight && LIGHT_PACE),
    ...options.clients,
    nodes,
    database,
    dial,
  });
  const { queue, pipelining, background } = options.clients
    ? {}
    : startOtherClients(cluster, dial, isLight);
  await attempt('expectation', async () => {
    await queue?.start(SETTLE_MS);
    await clients.untilWritable(SETTLE_MS);
    await inject(clients);
  });
  const healedAt = performance.now();
  cluster.healAll();
  logEvent('all temporary faults are healed');
  const interventions: Interventions = { commands: new Set(), forcedKeys: new Map() };
  const isRecovered = await attempt('no-recovery', () =>
    (options.recover ?? recover)(cluster, clients, interventions),
  );
  if (options.isTolerated === true) failures.push(...listAsFailures(interventions));
  const recoveryMs = isRecovered ? performance.now() - healedAt : null;
  await Promise.all([
    clients.stop(),
    queue?.stop(),
    pipelining?.stop(),
    attempt('dead-proxy', async () => background?.stop()),
  ]);
  const outageMs = measureOutageMs(clients, healedAt);
  const { lists, totals } = await checkLists(clients, interventions, maxLossMs, failures);
  if (isRecovered && pipelining)
    await attempt('reordered', () => pipelining.verify(clients, READ_MS));
  if (isRecovered && !interventions.commands.has('proxy failover --force')) {
    await attempt('damaged-keys', () => preloaded.verify(SETTLE_MS));
    // With `async`, a failover may lose the push of a move whose pop survives.
    if (maxLossMs === null && queue) await attempt('lost-job', () => queue.verify(SETTLE_MS));
  }
  if (isRecovered && database !== 0) await attempt('wrong-database', () => checkDatabases(cluster));
  const isRestored =
    isRecovered && backup ? await attempt('bad-restore', () => backup.verify()) : null;
  // The archive is part of the evidence, and must not change while it is copied.
  if (failures.length > 0) await backup?.stop();
  const evidenceDir = await saveEvidence(cluster, clients, lists, failures);
  const measured = { ...totals, moves: queue?.moves ?? 0, outageMs, recoveryMs, isRestored };
  return { ...measured, interventions: [...interventions.commands], failures, evidenceDir };
}

/** Compares each history with its final list, and adds the violations to `failures`. */
async function checkLists(
  clients: Clients,
  interventions: Interventions,
  maxLossMs: number | null,
  failures: Failure[],
) {
  const totals = { acknowledged: 0, lost: 0, lossMs: 0, masterChanges: 0 };
  const forced = { givenUp: 0, restorable: 0 };
  const lists = new Map<string, readonly string[]>();
  const check = async (key: string, history: readonly Operation[]): Promise<void> => {
    const list = await clients.readList(key, READ_MS);
    const copies = interventions.forcedKeys.get(key);
    const report = checkHistory(history, list, copies === undefined ? maxLossMs : Infinity);
    lists.set(key, list);
    totals.acknowledged += report.acknowledged;
    totals.masterChanges += report.masterChanges;
    failures.push(...report.violations.map((violation) => ({ key, ...violation })));
    if (copies === undefined) {
      totals.lost += report.lost;
      totals.lossMs = Math.max(totals.lossMs, report.lossMs);
      return;
    }
    const { restorable, unreported } = findCopies(key, history, list, copies);
    forced.givenUp += report.lost;
    forced.restorable += restorable;
    // With `async`, an earlier master may still have writes that its failover was allowed to lose.
    if (maxLossMs === null) failures.push(...unreported);
  };
  await Promise.all(
    [...clients.histories].map(([key, history]) =>
      attemptStep(failures, 'unreadable', () => check(key, history)),
    ),
  );
  return { lists, totals: { ...totals, ...forced } };
}

async function checkDatabases(cluster: ChaosCluster): Promise<void> {
  const { master } = await cluster.locate('any key');
  await assertOnlyDatabase(master.standaloneAddress, cluster.database);
}

function startOtherClients(cluster: ChaosCluster, dial: Dial, isLight: boolean) {
  const standalonePorts = cluster.dataHosts.map(({ standaloneAddress }) => standaloneAddress);
  return {
    queue: new JobQueue(standalonePorts, cluster.database, dial),
    pipelining: new PipeliningClients(
      standalonePorts,
      cluster.database,
      dial,
      isLight ? LIGHT_PACE.retryPauseMs : 0,
    ),
    background: cluster.startBackgroundClients(isLight ? 5 : 1),
  };
}

function listAsFailures({ commands }: Interventions): Failure[] {
  return [...commands].map((message) => ({ kind: 'needed-operator', message }));
}

/** Returns whether the step succeeded, and otherwise adds its error to `failures`. */
async function attemptStep(
  failures: Failure[],
  kind: string,
  step: () => Promise<void>,
): Promise<boolean> {
  try {
    await step();
    return true;
  } catch (error) {
    failures.push({
      kind: error instanceof CheckError ? error.kind : kind,
      message: getErrorMessage(error),
    });
    return false;
  }
}

/** Looks for the writes that a forced failover gave up on the servers that had survived. */
export function findCopies(
  key: string,
  history: readonly Operation[],
  list: readonly unknown[],
  { named, all }: Copies,
): { restorable: number; unreported: Failure[] } {
  const givenUp = history.filter(
    (write) => isAcknowledgedWrite(write) && !list.includes(write.value),
  );
  const evidence = givenUp.filter(({ value }) => all.has(value) && !named.has(value));
  const message = `${evidence.length} writes were given up, although a server that status did not name had them`;
  return {
    restorable: givenUp.filter(({ value }) => named.has(value)).length,
    unreported: evidence.length === 0 ? [] : [{ kind: 'unreported-copy', key, message, evidence }],
  };
}

/** Returns the longest time after `since` without an acknowledged write to one list. */
export function measureOutageMs(clients: Clients, since: number): number {
  const outages = [...clients.histories].map(([key, history]) =>
    clients.findWrite(key, { since }) === undefined ? Infinity : findLongestPauseMs(history, since),
  );
  return Math.max(...outages);
}

/** Formats the totals of a round, and the first failure of each kind. */
export function describeRound(result: RoundResult): string {
  const { acknowledged, lost, lossMs, recoveryMs, failures, evidenceDir } = result;
  const age = lost === 0 ? '' : ` (the oldest by ${lossMs} ms)`;
  const recovery =
    recoveryMs === null ? 'did not recover' : `recovered in ${(recoveryMs / 1000).toFixed(1)} s`;
  const lines = [
    `${lost} of ${acknowledged} acknowledged writes lost${age}, ${result.masterChanges} master changes, ${result.moves} jobs moved, ${recovery}`,
    ...result.interventions.map((command) => `  OPERATOR had to run \`${command}\``),
  ];
  if (result.givenUp > 0)
    lines.push(`  forcing gave up ${result.givenUp} more writes (${result.restorable} restorable)`);
  for (const kind of new Set(failures.map((failure) => failure.kind))) {
    const same = failures.filter((failure) => failure.kind === kind);
    lines.push(`  FAILED ${kind} (${same.length}): ${same[0]?.key ?? ''} ${same[0]?.message}`);
  }
  if (evidenceDir !== null) lines.push(`  logs, timeline and history: ${evidenceDir}`);
  return lines.join('\n');
}

/** Returns the directory, or `null` if nothing has failed. */
async function saveEvidence(
  cluster: ChaosCluster,
  clients: Clients,
  lists: ReadonlyMap<string, readonly string[]>,
  failures: readonly Failure[],
): Promise<string | null> {
  if (failures.length === 0) return null;
  const dir = mkdtempSync(path.join(tmpdir(), 'undermoon-chaos-'));
  const save = (file: string, lines: readonly string[]): void =>
    writeFileSync(path.join(dir, file), `${lines.join('\n')}\n`);
  const status = await cluster.runStatus().then(({ stdout, stderr }) => stdout + stderr, String);
  save('status.txt', [status]);
  const metadata = await cluster.client.metadata().then(JSON.stringify, String);
  save('metadata.json', [metadata]);
  save(
    'failures.txt',
    failures.flatMap(({ kind, key = '', message, evidence = [] }) => [
      `${kind}: ${key} ${message}`,
      ...evidence.map((operation) => `  ${formatOperation(operation)}`),
    ]),
  );
  for (const [key, history] of clients.histories) {
    const list = lists.get(key)?.join(' ') ?? 'unreadable';
    save(`history-${key.replaceAll(/\W+/g, '-').slice(1)}.txt`, [
      ...history.map(formatOperation),
      `${key}: ${list}`,
    ]);
  }
  for (const file of readdirSync(LAB_DIR).filter((name) => name.endsWith('.log'))) {
    copyFileSync(path.join(LAB_DIR, file), path.join(dir, file));
  }
  if (existsSync(BACKUP_DIR)) cpSync(BACKUP_DIR, path.join(dir, 'backup'), { recursive: true });
  return dir;
}

function formatOperation({ node, value, startedAt, endedAt, length, error }: Operation): string {
  const time = new Date(performance.timeOrigin + startedAt).toISOString();
  const command = value === null ? 'LLEN' : `RPUSH ${value}`;
  return `${time} +${Math.round(endedAt - startedAt)} ms ${node} ${command} -> ${length ?? error}`;
}

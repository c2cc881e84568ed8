import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { seededRandom } from '@undermoon/testkit';
import { SCENARIOS } from './all-scenarios.ts';
import { ChaosCluster } from './chaos-cluster.ts';
import { Network } from './network.ts';
import { pickPair } from './pairs.ts';
import { describeRound } from './report.ts';
import { runRound, type RoundResult } from './round.ts';
import type { Scenario } from './scenario.ts';

export interface ChaosOptions {
  readonly scenarios: readonly Scenario[];
  /** Rounds per scenario. */
  readonly rounds: number;
  /** Minimum total run time. Time left after the scenarios is filled with random pairs of faults. */
  readonly minutes: number;
  /** Uses `replicated` durability. */
  readonly isReplicated: boolean;
  /** Seed of the first round. It is incremented for each further round. */
  readonly seed: number;
  /** Prints a progress message. */
  readonly note: (line: string) => void;
}

/** Runs scenarios sequentially. Must be called inside the lab. */
export async function runChaos(options: ChaosOptions): Promise<readonly RoundResult[]> {
  const { scenarios, rounds, minutes, isReplicated, seed, note } = options;
  const endsAt = performance.now() + minutes * 60_000;
  const cluster = new ChaosCluster(new Network());
  const logs = new KeptLogs(cluster);
  const results: RoundResult[] = [];
  const runNext = async (scenario: Scenario): Promise<void> => {
    const result = await runRound({
      scenario,
      seed: seed + results.length,
      cluster,
      isReplicated,
    });
    results.push(result);
    note(describeRound(result));
    const folder = logs.keep(result);
    if (folder !== null) note(`  logs: ${folder}`);
  };
  for (const scenario of scenarios) {
    note(
      `${scenario.name}: ${scenario.title}\n  allowed data loss: ${isReplicated ? 'nothing' : scenario.allowance.why}`,
    );
    for (let round = 0; round < rounds; round += 1) await runNext(scenario);
  }
  const random = seededRandom(seed).fork('pairs');
  while (performance.now() < endsAt) await runNext(pickPair(SCENARIOS, random));
  await cluster.end();
  return results;
}

/** Saves the logs of the first round that shows each distinct failure. */
class KeptLogs {
  readonly #cluster: ChaosCluster;
  readonly #seen = new Set<string>();
  #root: string | null = null;

  constructor(cluster: ChaosCluster) {
    this.#cluster = cluster;
  }

  /**
   * Saves the logs of the last round. Returns the directory, or `null` if the round passed or the failure was seen
   * before.
   */
  keep({ scenario, seed, failures }: RoundResult): string | null {
    const kind = `${scenario}: ${failures.join()}`;
    if (failures.length === 0 || this.#seen.has(kind)) return null;
    this.#seen.add(kind);
    this.#root ??= mkdtempSync(path.join(tmpdir(), 'undermoon-chaos-'));
    const folder = path.join(this.#root, `${scenario}-${seed}`);
    mkdirSync(folder);
    for (const { name, log } of this.#cluster.processes) {
      writeFileSync(path.join(folder, `${name}.log`), log);
    }
    return folder;
  }
}

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { GroupOperation } from './groups.ts';
import type { Outcome } from './verdict.ts';
import type { Operation } from './workload.ts';

const TOOLS = path.join(import.meta.dirname, '../../../../.tools');
const CHECKER = path.join(TOOLS, 'porcupine/checker');

/** Builds the checker, which needs the network the first time. Returns the reason why it cannot, or `null`. */
export function buildChecker(): string | null {
  const fetched = path.join(TOOLS, 'go/bin/go');
  const go = existsSync(fetched) ? fetched : 'go';
  const cwd = path.join(import.meta.dirname, 'checker');
  const { error, status, stderr } = spawnSync(go, ['mod', 'download'], { cwd, encoding: 'utf8' });
  if (error) return '`go` not found; install Go or micromamba';
  if (status !== 0) return `cannot download Porcupine: ${stderr.trim()}`;
  mkdirSync(path.dirname(CHECKER), { recursive: true });
  execFileSync(go, ['build', '-buildvcs=false', '-o', CHECKER, '.'], { cwd, stdio: 'inherit' });
  return null;
}

/** Checks a history. Writes `history.json` to the directory, and `visualization.html` unless it is linearizable. */
export function runChecker(
  history: readonly (Operation | GroupOperation)[],
  directory: string,
): Pick<Outcome, 'illegal' | 'undecided'> {
  const lines = history.map((operation) => JSON.stringify(operation));
  writeFileSync(path.join(directory, 'history.json'), `[\n${lines.join(',\n')}\n]\n`);
  const args = ['history.json', 'visualization.html'];
  const output = execFileSync(CHECKER, args, { cwd: directory, encoding: 'utf8' });
  return JSON.parse(output) as Outcome;
}

// Runs the steps of a test tier, and reports their results as a table.
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { stripVTControlCharacters } from 'node:util';
import { findOtherServer } from './select-server.mjs';
import { getResultFolder, SKIPPED_EXIT_CODE } from './tiers.mjs';

/** @typedef {import('./tiers.mjs').Step} Step */

/**
 * @typedef {object} StepResult
 * @property {string} title
 * @property {'passed' | 'cached' | 'failed' | 'skipped'} outcome `cached` is an earlier pass with the same inputs.
 * @property {number} seconds
 * @property {string} detail Why the step, or a part of it, was skipped, or the command that repeats a failed step.
 */

/**
 * @typedef {object} Runner
 * @property {string} root
 * @property {NodeJS.ProcessEnv} env
 * @property {(text: string) => void} note
 */

/** The lines in which a suite says what it cannot run: `skipped: reason` or `name: skipped, reason`. */
const SKIP_LINE = /^(?:[\w -]+:? )?skipped[:,] .+/gim;
/** A target prints this line before and after its output, so that the report of nx around it can be left out. */
export const OUTPUT_DELIMITER = '-- test output --';
const SKIPS_MAX = 3;
/** A process that a step leaves behind can keep its output open. */
const OUTPUT_DRAIN_MS = 1000;

/**
 * Runs steps that only read the workspace, one per core. The output of each is printed when it ends.
 * @param {readonly Step[]} checks @param {Runner} runner @returns {Promise<StepResult[]>}
 */
export async function runChecks(checks, runner) {
  /** @type {StepResult[]} */
  const results = [];
  const queue = checks.values();
  const work = async () => {
    for (const check of queue) results.push(await runStep(check, runner, 'buffer'));
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
  return results;
}

/**
 * Runs steps in order. A failed step does not stop the rest, so one run reports every problem.
 * @param {readonly Step[]} steps @param {Runner} runner @returns {Promise<StepResult[]>}
 */
export async function runSteps(steps, runner) {
  const results = [];
  for (const step of steps) results.push(await runStep(step, runner, 'stream'));
  return results;
}

/**
 * Runs a target through nx, which reuses its last pass if its inputs are the same.
 * @param {string} tier @param {string} name @param {Runner} runner
 * @returns {Promise<{ results: StepResult[], tally: string }>} `tally` has the lines of tally-reporter.mjs.
 */
export async function runTarget(tier, name, { root, env }) {
  const folder = path.join(root, getResultFolder(tier, name));
  rmSync(folder, { recursive: true, force: true });
  const startedAt = Date.now();
  const args = ['exec', 'nx', 'run-many', '-t', `${tier}-${name}`];
  const nx = spawn('pnpm', [...args, '--output-style=stream-without-prefixes'], {
    cwd: root,
    env: { ...env, FORCE_COLOR: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const report = [];
  let isOutput = false;
  for await (const line of createInterface(nx.stdout)) {
    if (line.endsWith(OUTPUT_DELIMITER)) isOutput = !isOutput;
    else if (isOutput) console.log(line);
    else report.push(line);
  }
  const file = path.join(folder, 'steps.json');
  if (!existsSync(file)) {
    console.log(report.join('\n'));
    const detail = 'nx did not run it to the end';
    return { results: [{ title: name, outcome: 'failed', seconds: 0, detail }], tally: '' };
  }
  /** @type {{ endedAt: number, results: StepResult[] }} */
  const { endedAt, results } = JSON.parse(readFileSync(file, 'utf8'));
  if (endedAt < startedAt) for (const result of results) result.outcome = 'cached';
  return { results, tally: readFileSync(path.join(folder, 'tally.txt'), 'utf8') };
}

/** @param {readonly StepResult[]} results */
export function formatResults(results) {
  const width = Math.max(...results.map(({ title }) => title.length));
  return results
    .map(({ title, outcome, seconds, detail }) => {
      const label = (outcome === 'failed' ? 'FAILED' : outcome).padEnd(7);
      const time = `${seconds.toFixed(0).padStart(5)} s`;
      return `${label}  ${time}  ${title.padEnd(width)}  ${detail}`.trimEnd();
    })
    .join('\n');
}

/** @param {Step} step @param {Runner} runner @param {'buffer' | 'stream'} mode @returns {Promise<StepResult>} */
async function runStep({ title, args, tier, server }, { root, env, note }, mode) {
  note(title);
  const engine = server === undefined ? undefined : findOtherServer(server, root, env);
  if (engine === null)
    return { title, outcome: 'skipped', seconds: 0, detail: `${server} is not installed` };
  const variables = {
    ...(engine && { UNDERMOON_ENGINE: engine }),
    ...(tier && { UNDERMOON_TEST_TIERS: tier }),
  };
  const startedAt = performance.now();
  const stepEnv = { ...env, UNDERMOON_TEST_BUILT: '1', ...variables };
  // Vitest reports its skipped tests itself.
  const { code, output } = await runPnpm(args, root, stepEnv, tier ? 'inherit' : mode);
  const seconds = (performance.now() - startedAt) / 1000;
  if (code !== 0 && code !== SKIPPED_EXIT_CODE) {
    const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    const detail = `to rerun: ${[...assignments, 'pnpm', ...args].join(' ')}`;
    return { title, outcome: 'failed', seconds, detail };
  }
  // A suite that skips many scenarios sums them up last.
  const skips = stripVTControlCharacters(output).match(SKIP_LINE) ?? [];
  const omitted = skips.length > SKIPS_MAX ? [`${skips.length - SKIPS_MAX} more in the log`] : [];
  const detail = [...skips.slice(-SKIPS_MAX), ...omitted].join('; ');
  return { title, outcome: code === 0 ? 'passed' : 'skipped', seconds, detail };
}

/**
 * @param {string[]} args @param {string} cwd @param {NodeJS.ProcessEnv} env @param {'buffer' | 'stream' | 'inherit'} mode
 * @returns {Promise<{ code: number | null, output: string }>}
 */
function runPnpm(args, cwd, env, mode) {
  const stdio = mode === 'inherit' ? 'inherit' : 'pipe';
  const child = spawn('pnpm', ['--silent', ...args], { cwd, env, stdio: ['ignore', stdio, stdio] });
  const streams = [child.stdout, child.stderr];
  let output = '';
  for (const stream of streams) {
    stream?.setEncoding('utf8').on('data', (text) => {
      output += text;
      if (mode === 'stream') process.stdout.write(text);
    });
  }
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', () => {
      setTimeout(() => streams.forEach((stream) => stream?.destroy()), OUTPUT_DRAIN_MS).unref();
    });
    child.once('close', (code) => {
      if (mode === 'buffer') process.stdout.write(output);
      resolve({ code, output });
    });
  });
}

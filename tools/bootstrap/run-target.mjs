// The command of a test tier's nx target: runs its steps, and writes their results for run.mjs to report.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { OUTPUT_DELIMITER, runChecks, runSteps } from './run-steps.mjs';
import { getResultFolder, TIERS } from './tiers.mjs';

const [tier = '', name = ''] = process.argv.slice(2);
const target = TIERS[tier]?.[name];
if (target === undefined) throw new Error(`tier "${tier}" has no target "${name}"`);

const root = path.join(import.meta.dirname, '../..');
const folder = path.join(root, getResultFolder(tier, name));
const tally = path.join(folder, 'tally.txt');
mkdirSync(folder, { recursive: true });
writeFileSync(tally, '');

// nx sets these for its tasks. They would change the output of the commands under test, and nested runs of nx.
const inherited = Object.entries(process.env).filter(([key]) => !/^(?:FORCE_COLOR$|NX_)/.test(key));
const env = { ...Object.fromEntries(inherited), UNDERMOON_TEST_TALLY: tally };
const isCampaign = process.env.UNDERMOON_TEST_CAMPAIGN !== undefined;
const steps = target.steps.map((step) => ({
  ...step,
  args: [...step.args, ...((isCampaign ? step.campaign : step.size) ?? [])],
}));
const run = target.isConcurrent ? runChecks : runSteps;
console.log(OUTPUT_DELIMITER);
const results = await run(steps, { root, env, note: console.log });
console.log(OUTPUT_DELIMITER);
writeFileSync(path.join(folder, 'steps.json'), JSON.stringify({ endedAt: Date.now(), results }));
// nx caches only a success. A skipped step must be tried again, because the machine may have changed.
process.exitCode = results.every(({ outcome }) => outcome === 'passed') ? 0 : 1;

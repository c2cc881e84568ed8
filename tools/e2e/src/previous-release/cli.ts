// `pnpm e2e previous-release` runs the previous release next to this one.
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { exitWithUsage, parseToolArguments } from '@undermoon/testkit';
import { buildPreviousRelease, CURRENT } from './checkout.ts';
import { checkMessages } from './messages.ts';
import { upgradeAndRollBack } from './rolling-upgrade.ts';

/** Each gets the previous release's checkout, and returns a summary. */
const PARTS: Readonly<Record<string, (previous: string) => Promise<string> | string>> = {
  messages: checkMessages,
  rolling: upgradeAndRollBack,
  examples: runExamples,
};

const USAGE = `usage: pnpm e2e previous-release [${Object.keys(PARTS).join('|')} …]`;
const { positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, allowPositionals: true }),
);
const unknown = positionals.find((name) => !Object.hasOwn(PARTS, name));
if (unknown !== undefined) exitWithUsage(USAGE, `Unknown part '${unknown}'`);

const root = buildPreviousRelease();
for (const [name, run] of Object.entries(PARTS)) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  try {
    console.info(`passed: ${name}: ${await run(root)}`);
  } catch (error) {
    console.error(`failed: ${name}\n`, error);
    process.exitCode = 1;
  }
}

function runExamples(previous: string): string {
  const files = ['packed-libraries', 'example-projects'].map((name) => `tools/e2e/test/${name}`);
  const env = {
    ...process.env,
    UNDERMOON_EXAMPLES_FROM: previous,
    UNDERMOON_TEST_TIERS: 'full,long',
  };
  execFileSync('pnpm', ['exec', 'vitest', 'run', ...files], {
    cwd: CURRENT,
    env,
    stdio: 'inherit',
  });
  return "its example projects and the examples of its libraries' READMEs";
}

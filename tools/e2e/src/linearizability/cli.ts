import path from 'node:path';
import { parseArgs } from 'node:util';
import {
  chooseSeed,
  exitWithUsage,
  numberArgument,
  parseToolArguments,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { continueInLab, findLabBlocker, initLab, isInLab } from '../chaos/enter-lab.ts';
import { findDistanceBlocker } from '../chaos/network.ts';
import { CONTROL_NAMES } from './controls.ts';
import { planRun } from './plan.ts';
import { buildChecker } from './porcupine.ts';
import { runPlan } from './run-plan.ts';
import { type Scene, SCENES } from './scenes.ts';

const USAGE = `usage: pnpm e2e linearizability [--seed N] [--scene NAME]… [--control NAME] [--proxy FILE] [--local-reads]

  --scene    all, or ${Object.values(SCENES)
    .map(({ name }) => name)
    .join(', ')}
  --control  ${CONTROL_NAMES.join(', ')}
  --proxy    the cli.js of another build of undermoon-proxy
  --local-reads  turns the setting local_reads on, and makes "all" the scenes for it`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      scene: { type: 'string', multiple: true, default: [] },
      control: { type: 'string' },
      proxy: { type: 'string' },
      'local-reads': { type: 'boolean', default: false },
    },
  }),
);
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const control = CONTROL_NAMES.find((name) => name === values.control);
if (control !== values.control)
  exitWithUsage(USAGE, `--control: unknown control ${values.control}`);
const scenes = values.scene.flatMap((name) => {
  const found = Object.values<Scene>(SCENES).filter((scene) =>
    name === 'all'
      ? (scene.needsLocalReads ?? false) === values['local-reads']
      : scene.name === name,
  );
  return found.length > 0 ? found : exitWithUsage(USAGE, `--scene: unknown scene ${name}`);
});
const proxyFile = values.proxy === undefined ? undefined : path.resolve(values.proxy);

if (isInLab()) {
  initLab();
  const plan = planRun({ seed, scenes, control, proxyFile, localReads: values['local-reads'] });
  process.exit((await runPlan(plan)) ? 0 : 1);
} else {
  const skipReason = findLabBlocker() ?? findDistanceBlocker() ?? buildChecker();
  if (skipReason === null) continueInLab();
  else {
    console.info(`skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}

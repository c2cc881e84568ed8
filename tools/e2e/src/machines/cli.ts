// `pnpm e2e machines` runs `undermoon init`, `join` and the `machine` commands in containers with systemd.
import { parseArgs } from 'node:util';
import { exitWithUsage, parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { continueInLab, findLabBlocker, initLab, isInLab } from '../chaos/enter-lab.ts';
import { findCaptureBlocker } from '../packet-capture.ts';
import { buildPreviousRelease } from '../previous-release/checkout.ts';
import { runScenarios, SCENARIO_NAMES } from './suite.ts';
import { createWorkspace, findWorkspaceBlocker, type Workspace } from './workspace.ts';

const WORKSPACE_VARIABLE = 'UNDERMOON_MACHINES_WORKSPACE';
const USAGE = `usage: pnpm e2e machines [--only NAME,...] [--etcd BINARY] [--archive FILE]
scenarios: ${SCENARIO_NAMES.join(', ')}`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: { only: { type: 'string' }, etcd: { type: 'string' }, archive: { type: 'string' } },
  }),
);
const names = values.only?.split(',') ?? SCENARIO_NAMES;
const unknown = names.find((name) => !SCENARIO_NAMES.includes(name));
if (unknown !== undefined) exitWithUsage(USAGE, `Unknown scenario '${unknown}'`);

if (isInLab()) {
  initLab();
  const workspace = JSON.parse(process.env[WORKSPACE_VARIABLE] ?? '') as Workspace;
  const failures = await runScenarios(workspace, names);
  for (const failure of failures) console.error(`FAILED: ${failure}`);
  // Exiting also destroys the lab and all its processes.
  process.exit(failures.length === 0 ? 0 : 1);
}
const blocker = findCaptureBlocker() ?? findLabBlocker() ?? findWorkspaceBlocker();
if (blocker === null) {
  const previous = names.includes('previous-release') ? buildPreviousRelease() : undefined;
  process.env[WORKSPACE_VARIABLE] = JSON.stringify(createWorkspace({ ...values, previous }));
  continueInLab();
} else {
  console.info(`skipped: ${blocker}`);
  process.exitCode = SKIPPED_EXIT_CODE;
}

// Executes a guide on simulated machines. Usage: cli.ts [machines | hardening | rotation]
import { findEtcd } from '@undermoon/testkit';
import { continueInLab, isInLab, findLabBlocker, initLab } from '../chaos/enter-lab.ts';
import { followGuide } from './follow-guide.ts';
import { followHardeningGuide } from './follow-hardening-guide.ts';

const SCENARIOS = new Map([
  ['machines', followGuide],
  ['hardening', () => followHardeningGuide({ startsWithTls: false })],
  ['rotation', () => followHardeningGuide({ startsWithTls: true })],
]);
const scenario = SCENARIOS.get(process.argv[2] ?? 'machines');
if (scenario === undefined) throw new Error(`expected one of ${[...SCENARIOS.keys()].join(', ')}`);

if (isInLab()) {
  initLab();
  await scenario().catch((error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  });
  // Exiting also destroys the lab and all its processes.
  process.exit();
}
const skipReason = findEtcd() === null ? 'etcd is not installed' : findLabBlocker();
if (skipReason === null) continueInLab();
else console.info(`skipped: ${skipReason}`);

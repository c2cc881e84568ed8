// Executes docs/guides/machines.md on simulated machines, then partitions one of them while clients write.
import { findEtcd } from '@undermoon/testkit';
import { continueInLab, isInLab, findLabBlocker, initLab } from '../chaos/enter-lab.ts';
import { followGuide } from './follow-guide.ts';

if (isInLab()) {
  initLab();
  await followGuide().catch((error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  });
  // Exiting also destroys the lab and all its processes.
  process.exit();
}
const skipReason = findEtcd() === null ? 'etcd is not installed' : findLabBlocker();
if (skipReason === null) continueInLab();
else console.info(`skipped: ${skipReason}`);

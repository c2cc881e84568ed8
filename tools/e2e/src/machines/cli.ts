// Follows docs/guides/machines.md word by word on machines that are namespaces, then cuts one off while clients write.
import { continueInLab, isInLab, labObstacle, settleInLab } from '../chaos/enter-lab.ts';
import { followGuide } from './follow-guide.ts';

if (isInLab()) {
  settleInLab();
  await followGuide().catch((error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  });
  // The lab and all that runs in it end with this process.
  process.exit();
}
const obstacle = labObstacle();
if (obstacle === null) continueInLab();
else console.info(`skipped: ${obstacle}`);

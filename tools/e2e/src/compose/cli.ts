// `pnpm e2e compose` builds the image, starts compose.yaml and checks the steps in docs/guides/docker.md. It uses the
// machine's engine, or else starts one in a lab.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { VALKEY_IMAGE } from '@undermoon/cluster-meta';
import { parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { buildImage } from '@undermoon/release/image/build-image';
import { findContainerBlocker, LAB_DIRECTORY, rerunInLab, startDocker } from '../containers/lab.ts';
import { hasCompose } from './compose-project.ts';
import { testCompose } from './compose-test.ts';

parseToolArguments(
  "usage: pnpm e2e compose (set UNDERMOON_IMAGE to use an image that the machine's engine has)",
  (args) => parseArgs({ args }),
);

if (LAB_DIRECTORY !== undefined) await startDocker(LAB_DIRECTORY);
const image = process.env['UNDERMOON_IMAGE'];
const blocker = findContainerBlocker();
const canPull = (): boolean => spawnSync('docker', ['pull', VALKEY_IMAGE]).status === 0;

if (hasCompose() && (image !== undefined || canPull())) {
  await testCompose(image ?? buildImage('docker'));
} else if (LAB_DIRECTORY !== undefined) {
  throw new Error('`docker compose` does not work in the lab');
} else if (blocker === null) {
  process.exitCode = await rerunInLab();
} else {
  console.info(
    `skipped: no engine with Compose can pull images, and none can be started: ${blocker}`,
  );
  process.exitCode = SKIPPED_EXIT_CODE;
}

// pnpm compose-test builds the image, starts compose.yaml with it, and does what docs/guides/docker.md says one can do.
// UNDERMOON_IMAGE names an image that is there already.
import { parseArgs } from 'node:util';
import { parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { buildImage } from '../image/build-image.ts';
import { findComposeTool } from './compose-project.ts';
import { testCompose } from './compose-test.ts';

parseToolArguments('usage: compose-test, with the image that UNDERMOON_IMAGE may name', (args) =>
  parseArgs({ args }),
);

const tool = findComposeTool();
if (tool === null) {
  console.info('skipped: neither `docker compose` nor podman with `podman-compose` is available');
  process.exitCode = SKIPPED_EXIT_CODE;
} else {
  const image = process.env['UNDERMOON_IMAGE'] ?? buildImage(tool.engine);
  await testCompose(tool, image);
}

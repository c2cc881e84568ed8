// `pnpm e2e compose` builds the image, starts compose.yaml and checks the steps in docs/guides/docker.md. Set
// UNDERMOON_IMAGE to use an existing image.
import { parseArgs } from 'node:util';
import { parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { buildImage } from '@undermoon/release/image/build-image';
import { findComposeTool } from './compose-project.ts';
import { testCompose } from './compose-test.ts';

parseToolArguments(
  'usage: pnpm e2e compose (set UNDERMOON_IMAGE to use an existing image)',
  (args) => parseArgs({ args }),
);

const tool = findComposeTool();
if (tool === null) {
  console.info(
    'skipped: neither `docker compose` nor podman with a recent `podman-compose` is available',
  );
  process.exitCode = SKIPPED_EXIT_CODE;
} else {
  const image = process.env['UNDERMOON_IMAGE'] ?? buildImage(tool.engine);
  await testCompose(tool, image);
}

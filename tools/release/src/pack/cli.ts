import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { exitWithUsage, findHelm, parseToolArguments } from '@undermoon/testkit';
import { packImageContext } from '../image/build-image.ts';
import { listPublicPackages, OUTPUT, reportFailure, ROOT } from '../workspace.ts';
import { findReleaseBlockers } from './blockers.ts';
import { packCharts, packTarballs } from './pack.ts';

const USAGE = `usage: pnpm release pack [--tag vVERSION --image NAME --repository URL]

Builds and checks the packages, and writes them, the Helm charts and the image's files to .release/.
With the options, it first checks that the sources can be released under those names.`;

const text = { type: 'string' } as const;
const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, options: { tag: text, image: text, repository: text } }),
);

await reportFailure('packing', () => {
  if (Object.keys(values).length > 0) checkTarget();
  const helm = findHelm();
  if (helm === null) throw new Error('Helm was not found. Install it, or set UNDERMOON_HELM.');
  for (const script of ['build', 'check:packages']) {
    execFileSync('pnpm', ['run', script], { cwd: ROOT, stdio: 'inherit' });
  }
  const packages = listPublicPackages();
  packTarballs(packages);
  packCharts(packages, helm);
  packImageContext();
  console.info(`Wrote the packages and the charts to ${OUTPUT}.`);
});

function checkTarget(): void {
  const { tag, image, repository } = values;
  if (!tag || !image || !repository) exitWithUsage(USAGE, 'Pass all three options, or none.');
  const blockers = findReleaseBlockers({ tag, image, repository }, (file) =>
    readFileSync(path.join(ROOT, file), 'utf8'),
  );
  if (blockers.length > 0)
    throw new Error(['this commit cannot be released.', ...blockers].join('\n  '));
}

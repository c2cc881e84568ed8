import { execFile } from 'node:child_process';
import { parseArgs, promisify } from 'node:util';
import { exitWithUsage, parseToolArguments } from '@undermoon/testkit';
import { listPublicPackages, reportFailure } from '../workspace.ts';
import { publishTarballs } from './publish.ts';

const USAGE = `usage: pnpm release publish

Publishes the tarballs in .release/npm/ with provenance.`;

parseToolArguments(USAGE, (args) => parseArgs({ args }));
if (process.env['GITHUB_REF_TYPE'] !== 'tag') {
  exitWithUsage(
    USAGE,
    'Cannot publish: provenance needs the release workflow. Push a tag to start it.',
  );
}

await reportFailure('publishing', () =>
  publishTarballs(listPublicPackages(), async (args) => {
    const env = { ...process.env, npm_config_provenance: 'true' };
    return (await promisify(execFile)('npm', args, { env })).stdout;
  }),
);

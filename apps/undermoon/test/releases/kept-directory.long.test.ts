import { it } from 'vitest';

import { expectResumed, listFixtures } from './kept-directory.ts';

// The full tier resumes this one.
const fixtures = listFixtures().filter((name) => name !== '0.1/secure.tar.gz');

it.runIf(process.platform === 'linux').each(fixtures)(
  'resumes %s',
  { timeout: 120_000 },
  expectResumed,
);

import { expect, it } from 'vitest';

import { listFixtures, resume } from './kept-directory.ts';

// The full tier resumes this one.
const fixtures = listFixtures().filter((name) => name !== '0.1/secure.tar.gz');

it.runIf(process.platform === 'linux').each(fixtures)(
  'resumes %s',
  { timeout: 120_000 },
  async (fixture) => {
    const { before, after } = await resume(fixture);
    expect(after).toEqual(before);
  },
);

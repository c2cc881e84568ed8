import { readFileSync } from 'node:fs';

import { expect, it } from 'vitest';

import { listFixtures, recordFixtures, resume } from './kept-directory.ts';

const { RECORD_RELEASE, RECORD_CLI, RECORD_FOLDER } = process.env;
const manifest = readFileSync(`${import.meta.dirname}/../../package.json`, 'utf8');
const CURRENT = /"version": "(\d+\.\d+)/.exec(manifest)![1]!;

it('has directories of the current release', { timeout: 300_000 }, async () => {
  // The other two variables record them with another build.
  if (RECORD_RELEASE === '1') await recordFixtures(RECORD_FOLDER ?? CURRENT, RECORD_CLI);
  expect(listFixtures()).toContain(`${RECORD_FOLDER ?? CURRENT}/secure.tar.gz`);
});

// Only Linux has all of 127.0.0.0/8 as its own addresses.
it.runIf(process.platform === 'linux')(
  'resumes a scaled, secure cluster of release 0.1',
  { timeout: 120_000 },
  async () => {
    const { before, after } = await resume('0.1/secure.tar.gz');
    expect(after).toEqual(before);
  },
);

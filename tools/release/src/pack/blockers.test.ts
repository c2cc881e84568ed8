import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { ROOT } from '../workspace.ts';
import { findReleaseBlockers } from './blockers.ts';

const target = {
  tag: 'v0.0.1',
  image: 'registry.example.com/a/b',
  repository: 'https://example.com/a/b',
};

it('accepts sources that agree with the target', () => {
  expect(
    findReleaseBlockers(target, () => JSON.stringify({ ...target, version: '0.0.1' })),
  ).toEqual([]);
});

it('reports another version, repository and image at once', () => {
  expect(
    findReleaseBlockers(target, (file) => readFileSync(path.join(ROOT, file), 'utf8')),
  ).toEqual(
    ['tag v0.0.1', 'Set "repository"', 'values.yaml', 'cli.ts', 'compose.yaml'].map(
      (text): unknown => expect.stringContaining(text),
    ),
  );
});

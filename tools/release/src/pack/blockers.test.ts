import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { PINS_FILE, PLATFORMS } from '../valkey/pins.ts';
import { ROOT } from '../workspace.ts';
import { findReleaseBlockers } from './blockers.ts';

const target = {
  tag: 'v0.0.1',
  image: 'registry.example.com/a/b',
  repository: 'https://example.com/a/b',
};

function findBlockersOfVersion(version: string): string[] {
  const image = `\${UNDERMOON_IMAGE:-${target.image}:0.1}`;
  const source = JSON.stringify({ ...target, ...PLATFORMS, version, image });
  return findReleaseBlockers({ ...target, tag: `v${version}` }, () => source);
}

it('accepts sources that agree with the target', () => {
  expect(findBlockersOfVersion('0.1.1')).toEqual([]);
});

it('reports a compose.yaml that still runs the previous minor version', () => {
  expect(findBlockersOfVersion('0.2.0')).toEqual([expect.stringContaining(`${target.image}:0.2`)]);
});

it('reports another version, repository and image, and unpinned platforms, at once', () => {
  expect(
    findReleaseBlockers(target, (file) =>
      file === PINS_FILE
        ? '{ "linux-x64": [], "darwin-x64": [] }'
        : readFileSync(path.join(ROOT, file), 'utf8'),
    ),
  ).toEqual(
    [
      'tag v0.0.1',
      'Set "repository"',
      'values.yaml',
      'cli.ts',
      'compose.yaml',
      'for linux-arm64, darwin-arm64.',
    ].map((text): unknown => expect.stringContaining(text)),
  );
});

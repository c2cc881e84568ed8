import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';

import { expect, it, onTestFinished } from 'vitest';

import { LINEARIZABILITY_CONTROLS } from '../../bootstrap/tiers.mjs';
import { createBrokenProxy } from '../src/linearizability/broken-proxy.ts';
import { CONTROLS } from '../src/linearizability/controls.ts';

it('runs every control in the long tier', () => {
  expect(LINEARIZABILITY_CONTROLS).toEqual(Object.keys(CONTROLS));
});

it.each(Object.entries(CONTROLS))('can give the built proxy the defect of %s', (_, { patches }) => {
  const directory = mkdtempSync(`${tmpdir()}/undermoon-control-`);
  onTestFinished(() => rmSync(directory, { recursive: true }));
  expect(() => createBrokenProxy(directory, patches)).not.toThrow();
});

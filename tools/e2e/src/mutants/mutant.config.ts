// The vitest configuration of `proxy-core` with the mutant that UNDERMOON_MUTANT names. Its threads get no patch.
import assert from 'node:assert/strict';
import path from 'node:path';
import { defineTests } from '../../../../vitest.base.ts';
import { MUTANTS } from './mutants.ts';

const root = path.join(import.meta.dirname, '../../../../packages/proxy-core');
const [file, text, replacement] = (
  MUTANTS[process.env['UNDERMOON_MUTANT'] ?? ''] ?? assert.fail('no mutant')
).patch;
// A cached module would escape the patch, or carry it into other runs. Some faults make their test hang.
const config = defineTests(root, {
  root,
  fsModuleCache: false,
  testTimeout: 15_000,
  expect: { poll: { timeout: 10_000 } },
});

config.plugins?.push({
  name: 'mutate',
  enforce: 'pre',
  transform(code, id) {
    if (id !== path.join(root, 'src', file)) return null;
    const parts = code.split(text);
    assert.equal(parts.length, 2, `${file} must contain "${text}" exactly once`);
    return parts.join(replacement);
  },
});

export default config;

// Texts that say the same thing in two places, held together.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { firstTypeScriptBlock } from '../src/readme-example.ts';

const root = path.join(import.meta.dirname, '../../..');
const read = (file: string): string => readFileSync(path.join(root, file), 'utf8');

describe('README.md', () => {
  it('shows the example that the tests of proxy-core run', () => {
    expect(firstTypeScriptBlock(read('README.md'))).toBe(
      firstTypeScriptBlock(read('packages/proxy-core/README.md')),
    );
  });
});

// Texts that say the same thing in two places, held together.
import { readFileSync, readdirSync } from 'node:fs';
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

describe('docs/README.md', () => {
  it('lists every page and every decision', () => {
    const index = read('docs/README.md');
    const pages = readdirSync(path.join(root, 'docs'), { recursive: true, encoding: 'utf8' })
      .filter(
        (file) =>
          file.endsWith('.md') && file !== 'README.md' && !file.endsWith('0000-template.md'),
      )
      .map((file) => `](${file})`);
    expect(pages.filter((link) => !index.includes(link))).toEqual([]);
  });
});

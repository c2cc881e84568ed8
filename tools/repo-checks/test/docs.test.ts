// Keeps duplicated documentation in sync.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';

const root = path.join(import.meta.dirname, '../../..');
const read = (file: string): string => readFileSync(path.join(root, file), 'utf8');

describe('README.md', () => {
  it('shows the example that the tests of the packed libraries run', () => {
    const [, example = 'no example'] = /```js\n(.*?)```/s.exec(read('README.md')) ?? [];
    expect(read('docs/examples/embedded-cluster/main.js')).toContain(example);
  });
});

/** Concatenates `packages/<name>/src` and `apps/<name>/src`, without tests and comment lines. */
function readProductSource(): string {
  return ['packages', 'apps']
    .flatMap((group) =>
      readdirSync(path.join(root, group), { withFileTypes: true })
        .filter((entry) => entry.isDirectory())
        .map(({ name }) => path.join(group, name, 'src')),
    )
    .flatMap((directory) =>
      readdirSync(path.join(root, directory), { recursive: true, encoding: 'utf8' })
        .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
        .map((file) => read(path.join(directory, file))),
    )
    .join('\n')
    .replaceAll(/^ *(?:\/\/|\/?\*).*$/gm, '');
}

describe('docs/operations/troubleshooting.md', () => {
  const tables = read('docs/operations/troubleshooting.md').match(/^\| Message .*\n(?:\|.*\n)+/gm);
  const messages = (tables ?? [])
    .flatMap((table) => table.trimEnd().split('\n').slice(2))
    .map((row) => row.split('|')[1]!.trim());

  it('has one message in backticks at the start of each row', () => {
    expect(messages).not.toEqual([]);
    expect(messages.filter((message) => !/^`[^`]+`$/.test(message))).toEqual([]);
  });

  it('quotes only messages that occur in the product source', () => {
    const source = readProductSource();
    const fragments = messages
      .flatMap((message) => message.slice(1, -1).split('…'))
      .map((fragment) => fragment.trim());
    expect(fragments.filter((fragment) => !source.includes(fragment))).toEqual([]);
  });
});

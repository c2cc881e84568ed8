import { expect, it } from 'vitest';

import { COMMANDS } from './commands/all-commands.ts';
import { formatHelpPage } from './help.ts';

it('fits every --help page on a screen', () => {
  const groups = new Set(COMMANDS.flatMap(({ name }) => name.split(' ').slice(0, -1)));
  const tooLarge = [null, ...groups, ...COMMANDS]
    .map((topic) => formatHelpPage(COMMANDS, { topic, isFull: false }))
    .filter((page) => page.trimEnd().split('\n').length >= 40 || /.{101}/.test(page));
  expect(tooLarge).toEqual([]);
});

it('shows the TLS options only with --help-all', () => {
  const format = (isFull: boolean): string =>
    formatHelpPage(COMMANDS, { topic: 'cluster', isFull });
  expect(format(false)).not.toContain('--tls-ca-file');
  expect(format(true)).toContain('--tls-ca-file');
});

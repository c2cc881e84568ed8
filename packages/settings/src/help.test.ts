import { expect, it, vi } from 'vitest';

import { SAMPLE } from '../test/sample-program.ts';
import { printHelp, type HelpPage } from './cli/print-help.ts';
import { buildFullHelp, buildShortHelp } from './help.ts';

function render(page: HelpPage): string {
  using info = vi.spyOn(console, 'info').mockReturnValue();
  printHelp('sample', '1.0.0', page);
  return String(info.mock.lastCall);
}

it('lists only the examples and the common settings in the short help', () => {
  const commonSettings = { password: 'Password.', address: 'Listen address.' };
  const text = render(buildShortHelp({ ...SAMPLE, examples: ['sample a.toml'], commonSettings }));
  expect(text).toContain('\nExamples:\n  $ sample a.toml\n');
  expect(text).toContain(
    '  --password <text>      Password.\n' +
      '  --address <host:port>  Listen address. (default: 127.0.0.1:5299)\n',
  );
  expect(text).toContain('--help-all');
  expect(text).not.toContain('--slow-log-len');
});

it('lists every flag with its default in the full help', () => {
  const text = render(buildFullHelp(SAMPLE)).replaceAll(/\n {3,}/g, ' ');
  expect(text).toMatch(/--slow-log-len <number> +How many .*\. \(default: 1024 entries\)/);
  expect(text).toMatch(/--announce-address <host:port> +.* \(default: the value of `address`\)/);
  expect(text).toContain('--exit-with-parent');
});

it('wraps descriptions within their column, and lists flags under their groups', () => {
  const word = 'w'.repeat(45);
  const flags = [
    { name: 'one', doc: `${word} ${word} ${word}` },
    { name: 'two', doc: 'short', group: 'Other' },
  ];
  expect(render({ description: '', usage: '', flags, examples: [] })).toContain(
    `Options:\n  --one  ${word} ${word}\n         ${word}\n\nOther:\n  --two  short`,
  );
});

import { expect, it } from 'vitest';

import { SAMPLE } from '../test/sample-program.ts';
import { formatHelp } from './format-help.ts';
import { formatFullHelp, formatShortHelp } from './help.ts';

it('lists only the examples and the common settings in the short help', () => {
  const commonSettings = { password: 'Password.', address: 'Listen address.' };
  const text = formatShortHelp({ ...SAMPLE, examples: ['sample a.toml'], commonSettings });
  expect(text).toContain('\nExamples:\n  $ sample a.toml\n');
  expect(text).toContain(
    '  --password <text>      Password.\n' +
      '  --address <host:port>  Listen address. (default: 127.0.0.1:5299)\n',
  );
  expect(text).toContain('--help-all');
  expect(text).not.toContain('--slow-log-len');
});

it('lists every flag with its default in the full help', () => {
  const text = formatFullHelp(SAMPLE);
  expect(text).toMatch(/--slow-log-len <number> +How many .*\. \(default: 1024 entries\)/);
  expect(text).toMatch(/--announce-address <host:port> +.* \(default: the value of `address`\)/);
  expect(text).toContain('--exit-with-parent');
});

it('wraps descriptions within their column, and puts long terms on their own line', () => {
  const [word, long] = ['w'.repeat(46), 't'.repeat(41)];
  const entries = [['-a', `${word} ${word} ${word}`] as const, [long, 'short'] as const];
  expect(formatHelp([{ title: 'Flags', entries }])).toBe(
    `Flags:\n  -a  ${word} ${word}\n      ${word}\n  ${long}\n      short\n`,
  );
});

import { printConfig, readSettings } from '@undermoon/settings';
import { expect, test } from 'vitest';

import { OPERATOR_PROGRAM } from './settings.ts';

const read = (line: string, file = '') =>
  readSettings(OPERATOR_PROGRAM, { argv: line.split(' '), env: {}, readFile: () => file });

test.each([
  ['--kubernetes-token=a', '--kubernetes-server=http://b'],
  ['--kubernetes-ca-file=a', '--kubernetes-server=https://b'],
])('warns about "%s" unless %s is added', (line, fix) => {
  expect(read(line).warnings).toMatchObject([{ code: 'NO_EFFECT' }]);
  expect(read(`${line} ${fix}`).warnings).toEqual([]);
});

test('accepts a file with all defaults silently', () => {
  const defaults = read('a.toml');
  const { values, warnings } = read('a.toml', printConfig(OPERATOR_PROGRAM, defaults));
  expect({ values, warnings }).toEqual({ values: defaults.values, warnings: [] });
});

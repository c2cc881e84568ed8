import { printConfig, readSettings } from '@undermoon/settings';
import { expect, test } from 'vitest';

import { COORDINATOR_PROGRAM } from './settings.ts';

const read = (line: string, file = '') =>
  readSettings(COORDINATOR_PROGRAM, { argv: line.split(' '), env: {}, readFile: () => file });

test.each([
  ['--tls-server-name=a', '--tls-ca-file=b'],
  ['--tls-server-name=a', '--broker-address=https://b'],
])('warns about "%s" unless %s is added', (line, fix) => {
  expect(read(line).warnings).toMatchObject([{ code: 'NO_EFFECT' }]);
  expect(read(`${line} ${fix}`).warnings).toEqual([]);
});

test('accepts a file with all defaults silently', () => {
  const defaults = read('a.toml');
  const { values, warnings } = read('a.toml', printConfig(COORDINATOR_PROGRAM, defaults));
  expect({ values, warnings }).toEqual({ values: defaults.values, warnings: [] });
});

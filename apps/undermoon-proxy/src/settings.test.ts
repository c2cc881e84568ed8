import { printConfig, readSettings } from '@undermoon/settings';
import { expect, test } from 'vitest';

import { formatLoginFlags } from './proxy-options.ts';
import { PROXY_PROGRAM } from './settings.ts';

const read = (line: string, file = '') =>
  readSettings(PROXY_PROGRAM, { argv: line.split(' '), env: {}, readFile: () => file });

test.each([
  ['--cache-ttl-ms=5', '--cache-keys=a'],
  ['--audit-log-args', '--audit-log-path=a'],
  ['--console-address=a:1', '--console'],
  ['--backend-username=a', '--backend-password=b'],
  ['redis://:a@b --backend-password=c', '--upstream-sentinel-name=d'],
  ['--tls-mode=disabled --tls-ca-file=a', '--backend-tls'],
])('warns about "%s" unless %s is added', (line, fix) => {
  expect(read(line).warnings).toMatchObject([{ code: 'NO_EFFECT' }]);
  expect(read(`${line} ${fix}`).warnings).toEqual([]);
});

test.each([
  ['redis://a%40b:c@d,redis://e', ' --user a@b --askpass'],
  ['redis://:a@b --backend-username=c', ' --askpass'],
  ['redis://a:b@c --upstream-sentinel-name=d --backend-username=e', ' --user e --askpass'],
])('tells redis-cli how to log in with "%s"', (line, flags) => {
  expect(formatLoginFlags(read(line).values)).toBe(`${flags}   # The password of the upstream`);
});

test('accepts a file with all defaults silently', () => {
  const defaults = read('a.toml');
  const { values, warnings } = read('a.toml', printConfig(PROXY_PROGRAM, defaults));
  expect({ values, warnings }).toEqual({ values: defaults.values, warnings: [] });
});

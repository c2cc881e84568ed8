import { readFileSync } from 'node:fs';
import { readSettings } from '@undermoon/settings';
import { expect, it } from 'vitest';

import { PROXY_PROGRAM } from './settings.ts';

const readFile = (file: string): string => readFileSync(file, 'utf8');

it.each([
  ['cache.example.com', 'For the upstream Redis server, pass <host:port | URL>'],
  ['6379', 'For the upstream Redis server, pass 127.0.0.1:6379'],
  ['--console-port=8080', 'did you mean --console-address <host:port>?'],
])('says what to type instead of %s', (argument, advice) => {
  const input = { argv: [argument], env: {}, readFile };
  expect(() => readSettings(PROXY_PROGRAM, input)).toThrow(advice);
});

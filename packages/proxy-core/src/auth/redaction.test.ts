import { expect, test } from 'vitest';
import { redactArguments } from './redaction.ts';

test.each([
  ['AUTH pw', 'AUTH *'],
  ['auth user pw extra', 'auth * * *'],
  ['HELLO 3 AUTH user pw SETNAME app', 'HELLO 3 AUTH * * SETNAME app'],
  ['HELLO 3 SETNAME auth AUTH user pw', 'HELLO 3 SETNAME auth * * *'],
  ['ACL SETUSER default on >pw', 'ACL SETUSER * * *'],
  ['CONFIG SET maxmemory 1 primaryauth pw', 'CONFIG SET maxmemory 1 primaryauth *'],
  ['MIGRATE h 1 k 0 5 AUTH pw COPY', 'MIGRATE h 1 k 0 5 AUTH * COPY'],
  ['MIGRATE h 1 k 0 5 AUTH2 user pw', 'MIGRATE h 1 k 0 5 AUTH2 * *'],
  ['SET auth value', 'SET auth value'],
])('redacts %s to %s', (line, expected) => {
  const args = redactArguments(line.split(' ').map((arg) => Buffer.from(arg)));
  const shown = args.map((arg) => Buffer.from(arg).toString()).join(' ');
  expect(shown).toBe(expected.replaceAll('*', '(redacted)'));
});

import { encodeCommand } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { redactArguments, redactInput } from './redaction.ts';

const encode = (...lines: string[]): Buffer =>
  Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))));

test.each([
  ['AUTH pw', 'AUTH *'],
  ['auth user pw extra', 'auth * * *'],
  ['HELLO 3 AUTH user pw SETNAME app', 'HELLO 3 AUTH * * SETNAME app'],
  ['HELLO 3 SETNAME auth AUTH user pw', 'HELLO 3 SETNAME auth * * *'],
  ['ACL SETUSER default on >pw', 'ACL SETUSER * * *'],
  ['CONFIG SET maxmemory 1 primaryauth pw', 'CONFIG SET maxmemory 1 primaryauth *'],
  ['MIGRATE h 1 k 0 5 AUTH pw COPY', 'MIGRATE h 1 k 0 5 AUTH * COPY'],
  ['MIGRATE h 1 k 0 5 AUTH2 user pw', 'MIGRATE h 1 k 0 5 AUTH2 * *'],
  ['SENTINEL SET demo auth-pass pw', 'SENTINEL SET demo * *'],
  ['UMCTL REPLUSER name pw', 'UMCTL REPLUSER * *'],
  ['UMFORWARD 1 UMFORWARD 1 AUTH pw', 'UMFORWARD 1 UMFORWARD 1 AUTH *'],
  ['SET auth value', 'SET auth value'],
])('redacts %s to %s', (line, expected) => {
  const args = redactArguments(line.split(' ').map((arg) => Buffer.from(arg)));
  const shown = args.map((arg) => Buffer.from(arg).toString()).join(' ');
  const redacted = expected.replaceAll('*', '(redacted)');
  expect(shown).toBe(redacted);
  expect(redactInput(encode('GET a', line, 'GET b'))).toBe(
    encode('GET a', redacted, 'GET b').toString(),
  );
});

test('keeps no inline or incomplete commands', () => {
  const input = `AUTH pw\r\n${encode('GET a').toString()}${encode('AUTH pw').toString().trim()}`;
  expect(redactInput(Buffer.from(input))).toBe(encode('GET a').toString());
});

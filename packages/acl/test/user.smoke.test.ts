// What the differential test cannot compare with Redis: commands of modules, and the deliberate differences.
import { KeyPositions } from '@undermoon/commands';
import { expect, test } from 'vitest';
import { applyRules, compileUser, type DiscoveredCommandInfo } from '../src/index.ts';
import { validateUserName } from '../src/rules.ts';
import { createRequest } from './request.ts';

function check(rules: string, command: string): string {
  const { id, bytes, frame } = createRequest(command.split(' '));
  return compileUser(rules).check(id, bytes, frame)?.reason ?? 'allowed';
}

test.each([
  ['GEORADIUS a 0 0 1 m STORE a STORE secret', 'key'],
  ['GEORADIUSBYMEMBER a m 1 m STOREDIST a storedist secret', 'key'],
  ['GEORADIUS a 0 0 1 m STORE\0 a', 'key'],
  ['GEORADIUS a 0 0 1 m STORE store', 'allowed'],
  ['SORT a STORE get STORE secret', 'key'],
  ['SORT a BY nosort GET\0 *', 'key'],
  ['SORT a BY nosort STORE a', 'allowed'],
  ['SORT a BY a*', 'sort-by'],
  ['SORT_RO a GET #', 'sort-get'],
  ['XREADGROUP COUNT 1 GROUP streams a STREAMS secret >', 'key'],
  ['XREADGROUP GROUP streams streams STREAMS a >', 'allowed'],
  ['XREAD STREAMS streams 0', 'allowed'],
  ['SET write v', 'allowed'],
  ['SET write v GET\0', 'key'],
  ['SET write v IFEQ guess', 'key'],
])('checks the keys that the server would use in %j', (command, expected) => {
  expect(check('+@all ~a* ~get ~store ~streams ~STREAMS %W~write', command)).toBe(expected);
});

test.each([
  ['+json.get %R~a', 'a', 'allowed'],
  ['+json.get %R~a', 'b', 'key'],
  ['+json.get %W~a', 'a', 'key'],
  ['+json.set ~a', 'a', 'command'],
  ['+@json ~a', 'a', 'allowed'],
  ['+@all -@read ~*', 'a', 'command'],
  ['-@read +JSON.GET ~a', 'a', 'allowed'],
  ['+json.get|a ~*', 'A', 'allowed'],
  ['+json.get|a ~*', 'a\0', 'command'],
  ['+@all -json.get|a ~*', 'a\0', 'command'],
  ['+json.get %R~*', null, 'key'],
  ['+json.get ~*', null, 'allowed'],
])('checks a module command against %j with the key %j', (rules, key, expected) => {
  const command: DiscoveredCommandInfo = {
    name: 'json.get',
    categories: ['@read', '@json'],
    specs: [{ flags: ['RO', 'access'], begin: { type: 'index' } }],
  };
  const { bytes, frame } = createRequest(['JSON.GET', key ?? 'a']);
  const keys = new KeyPositions();
  keys.add(1);
  const denial = compileUser(rules).checkDiscovered(
    command,
    key === null ? null : keys,
    bytes,
    frame,
  );
  expect(denial?.reason ?? 'allowed').toBe(expected);
});

test('matches a pattern with many stars in polynomial time', () => {
  expect(check(`+get ~${'*a'.repeat(200)}b`, `GET ${'a'.repeat(5000)}`)).toBe('key');
});

test('accepts each password, including a binary one', () => {
  const binary = Buffer.from('>\xFF\0', 'latin1');
  const applied = applyRules(null, ['>é', binary]);
  const user = compileUser(applied.ok ? applied.value : '');
  const passwords = [Buffer.from('é'), binary.subarray(1), '\uFFFD\0', ''];
  expect(passwords.map((password) => user.checkPassword(password))).toEqual([
    true,
    true,
    false,
    false,
  ]);
});

const times = (count: number, create: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => create(i));

test.each([
  [['(~a) +get)'], 'Syntax error'],
  [['("~a")'], 'Syntax error'],
  [['+select|"'], 'Syntax error'],
  [['+hexpier'], 'Unknown command'],
  [['<secret'], "modifier '<...'"],
  [['(+get', '>secret)'], "modifier '(+get >...'"],
  [[`~${'a'.repeat(512)}`], 'limited to 512 bytes'],
  [times(17, (i) => `>${i}`), 'At most 16 passwords'],
  [times(33, () => '()'), 'At most 32 selectors'],
  [times(1025, (i) => `~${i}`), 'At most 1024 key patterns'],
  [times(1025, (i) => `&${i}`), 'At most 1024 channel patterns'],
  [times(513, (i) => `+select|${i}`), 'At most 512 command rules'],
  [times(100, (i) => `~${i}${'a'.repeat(400)}`), 'limited to 32768 bytes'],
])('rejects invalid rules (%#)', (rules, message) => {
  const applied = applyRules(null, rules);
  expect(applied.ok ? 'accepted' : applied.message).toContain(message);
});

test('validates user names', () => {
  const names = [
    'app',
    'zoë@example.com',
    '',
    'a b',
    'a\0',
    'a\x1B',
    'Undermoon-peer',
    'a'.repeat(129),
  ];
  expect(names.filter((name) => validateUserName(name) === null)).toEqual(names.slice(0, 2));
});

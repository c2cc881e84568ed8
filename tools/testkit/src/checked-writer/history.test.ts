import { expect, it } from 'vitest';
import {
  checkCounter,
  checkList,
  checkRegister,
  type Operation,
  type Violation,
} from './history.ts';

const OUTCOMES = { '?': 'unknown', '!': 'rejected' } as const;

/**
 * Parses operations such as `a=1` (value `a`, reply 1), `a?` (no reply), `a!` (rejected), `a=1*`
 * (may have been retried), `DEL` and `GET=a`. The nth operation ends at time n.
 */
function parse(command: Operation['command'], text: string): Operation[] {
  return text.split(' ').map((item, index) => {
    const [, name = '', reply = null, mark] = /^(\w*)(?:=(\w+))?([?!*])?$/.exec(item) ?? [];
    return {
      ...(name === 'GET' || name === 'DEL'
        ? { command: name, value: null }
        : { command, value: name }),
      outcome: mark === '?' || mark === '!' ? OUTCOMES[mark] : 'acknowledged',
      reply,
      endedAt: index + 1,
      mayRepeat: mark === '*',
    };
  });
}

const format = (violations: Violation[]): string =>
  violations.map(({ kind, at }) => `${kind}@${at}`).join(' ');

it.each([
  ['a=1 b=2', 'a b', ''],
  ['a? b=1', 'b', ''],
  ['a? b=2', 'a b', ''],
  ['a? b=1', 'b a', ''],
  ['a=2*', 'a a', ''],
  ['a=1 b=2 c=2', 'a c', 'lost@2'],
  ['a=1* b=1', 'b', 'lost@1'],
  ['a=2', 'a a', 'duplicate@1'],
  ['a=2 b=1', 'b a', 'reordered@1'],
  ['a b?', 'b a', 'reordered@1'],
  ['a? b=2', 'b', 'reordered@2'],
  ['a=1', 'a b', 'phantom@0'],
  ['a!', 'a', 'phantom@1'],
])('list: %s, ending as [%s], gives "%s"', (history, list, expected) => {
  expect(format(checkList(parse('RPUSH', history), list.split(' ')))).toBe(expected);
});

it.each([
  ['=1 =2', '2', false, ''],
  ['=1 ?', '1', false, ''],
  ['=1 ?', '2', false, ''],
  ['=2* =3', '3', false, ''],
  ['=1 =2 =3', '1', false, 'lost@2 lost@3'],
  ['=1 =2 =3 =2 =3', '3', true, 'lost@2 lost@3'],
  ['=1', null, false, 'lost@1'],
  ['=1 =3', '3', false, 'duplicate@2'],
  ['=1 !', '2', true, 'duplicate@0'],
  ['? =1 =3', '3', false, 'duplicate@3'],
  ['? =1 =3', '3', true, ''],
])('counter: %s, ending as %s (late writes: %s), gives "%s"', (history, final, late, expected) => {
  expect(format(checkCounter(parse('INCR', history), final, late))).toBe(expected);
});

it.each([
  ['a GET=a DEL GET', null, false, ''],
  ['a b?', 'a', false, ''],
  ['a b?', 'b', false, ''],
  ['a b c', 'a', true, 'lost@2 lost@3'],
  ['a b', null, false, 'lost@1 lost@2'],
  ['a DEL', 'a', false, 'lost@2'],
  ['a b GET=a', 'b', true, 'stale@3'],
  ['a b? GET=b', 'a', false, 'stale@0'],
  ['a? b GET=a', 'a', false, 'stale@3 lost@2'],
  ['a? b GET=a', 'a', true, ''],
  ['a b!', 'b', false, 'phantom@0'],
  ['a', 'z', false, 'phantom@0'],
])('register: %s, ending as %s (late writes: %s), gives "%s"', (history, final, late, expected) => {
  expect(format(checkRegister(parse('SET', history), final, late))).toBe(expected);
});

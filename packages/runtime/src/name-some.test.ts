import { expect, test } from 'vitest';
import { nameSome } from './name-some.ts';

test.each([
  ['', ''],
  ['aa', 'a'],
  ['ab', 'a and b'],
  ['abc', 'a, b and c'],
  ['abcdea', 'a, b, c and 2 more'],
])('names the letters of "%s" as "%s"', (letters, expected) => {
  expect(nameSome(letters)).toBe(expected);
});

test('counts the names that the caller did not keep', () => {
  expect(nameSome([1, 2], 10, 50)).toBe('1, 2 and 48 more');
});

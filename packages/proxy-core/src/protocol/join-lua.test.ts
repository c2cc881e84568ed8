import { expect, test } from 'vitest';
import { joinLua } from './join-lua.ts';

test.each([
  ["\nif a == 1 then -- it's one\n  -- really\n  return b\nend\n", 'if a==1 then return b end'],
  [String.raw`f(' -- ', "it's  ", '\\', '\' ')`, String.raw`f(' -- ',"it's  ",'\\','\' ')`],
  ['x = a - -1 .. b .. ...', 'x=a- -1 ..b.. ...'],
])('joins %j', (code, expected) => {
  expect(joinLua(code)).toBe(expected);
});

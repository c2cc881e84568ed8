import { encodeCommand } from '@undermoon/resp';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { stripReplyPrefix } from './namespaced-reply.ts';
import { concatReplies } from './split-command.ts';

const PREFIX = 'tenant:';
const KEYS = fc.array(
  fc
    .tuple(fc.constantFrom('', PREFIX), fc.constantFrom('x', '\n', '$'), fc.nat(110))
    .map(([prefix, letter, length]) => prefix + letter.repeat(length)),
  { size: 'medium' },
);
const encode = (keys: string[]) =>
  keys.length === 0 ? Buffer.from('*0\r\n') : encodeCommand(keys);
const strip = (keys: string[]) => String(encode(keys.map((key) => key.replace(PREFIX, ''))));

test('merges, filters and strips key lists as if they were decoded', async () => {
  await fc.assert(
    fc.property(fc.array(KEYS, { maxLength: 3 }), (lists) => {
      const keys = lists.flat();
      const reply = concatReplies([], lists.map(encode));
      const own = keys.filter((key) => key.startsWith(PREFIX));
      expect(String(stripReplyPrefix(reply, 'list', PREFIX))).toBe(strip(own));
      expect(String(stripReplyPrefix(reply, 'any', PREFIX))).toBe(strip(keys));
      expect(String(reply)).toBe(String(encode(keys)));
    }),
  );
});

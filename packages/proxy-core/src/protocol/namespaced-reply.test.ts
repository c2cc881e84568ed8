import { expect, test } from 'vitest';
import { stripReplyPrefix } from './namespaced-reply.ts';

test('strips the prefix from keys at any depth of a function reply', () => {
  const lists = '*1\r\n'.repeat(200_000);
  const replyTo = (text: string): string => `*2\r\n:1\r\n${lists}$${text.length}\r\n${text}\r\n`;
  const reply = Buffer.from(replyTo('acme:key'));
  expect(stripReplyPrefix(reply, 'any', 'acme:').toString() === replyTo('key')).toBe(true);
});

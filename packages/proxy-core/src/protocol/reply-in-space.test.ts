import { expect, test } from 'vitest';
import { replyInSpace } from './reply-in-space.ts';

test('keys in the reply of a function are found at any depth', () => {
  const lists = '*1\r\n'.repeat(200_000);
  const replyTo = (text: string): string => `*2\r\n:1\r\n${lists}$${text.length}\r\n${text}\r\n`;
  const reply = Buffer.from(replyTo('undermoon:db:1:key'));
  expect(replyInSpace(reply, 'any', 'undermoon:db:1:').toString() === replyTo('key')).toBe(true);
});

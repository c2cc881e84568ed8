import { expect, it } from 'vitest';
import { readErrorText } from './reply-reader.ts';

it('omits the password that a server without AUTH repeats', () => {
  const reply = Buffer.from("-ERR unknown command 'AUTH', with args beginning with: 'secret' \r\n");
  expect(readErrorText(reply, 0)).toBe("ERR unknown command 'AUTH'");
});

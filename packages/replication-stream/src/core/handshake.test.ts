import { expect, it } from 'vitest';
import { parseErrorReply } from './handshake.ts';

it('omits the password that a server without AUTH repeats', () => {
  const { message } = parseErrorReply(
    "ERR unknown command 'AUTH', with args beginning with: 'secret' ",
  );
  expect(message).toContain('unknown command');
  expect(message).not.toContain('secret');
});

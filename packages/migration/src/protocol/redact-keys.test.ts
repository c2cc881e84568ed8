import { expect, test } from 'vitest';
import { describeError, quoteKey, redactKeys } from './error-replies.ts';

const KEY = quoteKey('secret\\" "secret');

test.each([
  `Cannot copy ${KEY}: it is too large`,
  describeError(`RESTORE ${KEY}`, 'h:1', 'OOM'),
  describeError('X.SET', 'h:1', "ERR unknown command 'X.SET', with args beginning with: 'secret'"),
])('removes the key from: %s', (message) => {
  expect(redactKeys(message, 'a key')).not.toContain('secret');
});

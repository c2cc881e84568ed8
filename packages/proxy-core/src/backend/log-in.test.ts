import { expect, test, vi } from 'vitest';
import type { BackendConnection, ReplySink } from './backend-connection.ts';
import { renewLogin } from './log-in.ts';
import { DEFAULT_BINDING } from '../protocol/binding.ts';

test('skips the passwords that expire while a connection is blocked', () => {
  const warn = vi.fn<() => void>();
  const sent = new Map<string | undefined, ReplySink>();
  const send: BackendConnection['send'] = (sink, bytes) => {
    if (bytes.includes('AUTH')) sent.set(String(bytes).split('\r\n').at(-2), sink);
    return true;
  };
  const connection = {
    send,
    binding: DEFAULT_BINDING,
    options: { logger: { warn } },
  } as unknown as BackendConnection;
  const login = { username: null, password: '' };
  for (login.password of ['first', 'second', 'third']) renewLogin(connection, login);
  expect([...sent.keys()]).toEqual(['first']);

  const reply = Buffer.from('-WRONGPASS\r\n');
  for (const sink of sent.values()) sink.onReplyBytes(connection, reply, 0, reply.length, 1);
  expect([...sent.keys()]).toEqual(['first', 'third']);
  expect(warn).toHaveBeenCalledOnce();
});

import { expect, it } from 'vitest';
import { isLoopbackHost } from './loopback.ts';

it('recognizes loopback hosts', () => {
  const local = ['localhost', '127.0.0.1', '127.9.9.9', '::1', '[::1]', '::ffff:127.0.0.1'];
  const remote = [
    '',
    '0.0.0.0',
    '::',
    '10.0.0.1',
    '127.0.0.1.example.com',
    'localhost.example.com',
  ];
  expect([...local, ...remote].filter(isLoopbackHost)).toEqual(local);
});

import { expect, it } from 'vitest';
import { formatPeer } from './transport.ts';

it('formats addresses like Redis, including that of a disconnected peer', () => {
  expect(formatPeer('127.0.0.1', 6379)).toBe('127.0.0.1:6379');
  expect(formatPeer('::1', 6379)).toBe('[::1]:6379');
  // An empty address would match CLIENT KILL "".
  expect(formatPeer(undefined, undefined)).toBe('?:0');
});

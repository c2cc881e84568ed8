import { expect, it } from 'vitest';
import { getReplyText } from './resp-value.ts';

it('returns text only for simple, bulk, verbatim and integer values', () => {
  expect(getReplyText({ type: 'simple', value: 'OK' })).toBe('OK');
  expect(getReplyText({ type: 'bulk', value: Buffer.from('é') })).toBe('é');
  expect(getReplyText({ type: 'verbatim', format: 'txt', value: Buffer.from('v') })).toBe('v');
  expect(getReplyText({ type: 'integer', value: 5 })).toBe('5');
  expect(getReplyText({ type: 'integer', value: 2n ** 60n })).toBe('1152921504606846976');
  expect(getReplyText({ type: 'null' })).toBe(null);
  expect(getReplyText({ type: 'error', value: 'ERR' })).toBe(null);
  expect(getReplyText({ type: 'array', items: [] })).toBe(null);
  expect(getReplyText({ type: 'double', value: 1 })).toBe(null);
});

import { expect, it } from 'vitest';
import { assertSameContents, type KeyState } from './contents.ts';

const LIST = { value: 'list ["1","2"]', expiresAt: -1 };
const SESSION = { value: 'string "a"', expiresAt: 5000 };
const CLUSTER = { '0/list': LIST, '3/session': SESSION };

function compare(restored: Record<string, KeyState>): void {
  assertSameContents(new Map(Object.entries(CLUSTER)), new Map(Object.entries(restored)));
}

it('accepts the same keys in any order', () => {
  expect(() => compare({ '3/session': { ...SESSION }, '0/list': { ...LIST } })).not.toThrow();
});

it.for<[string, Record<string, KeyState>]>([
  ['3/session is missing', { '0/list': LIST }],
  ['0/other is unexpected', { ...CLUSTER, '0/other': LIST }],
  ['3/session is missing; 0/session is unexpected', { '0/list': LIST, '0/session': SESSION }],
  ['0/list ends with list ["1"]', { ...CLUSTER, '0/list': { ...LIST, value: 'list ["1"]' } }],
  ['3/session expires at -1', { ...CLUSTER, '3/session': { ...SESSION, expiresAt: -1 } }],
])('reports that %s', ([message, restored]) => {
  expect(() => compare(restored)).toThrow(message);
});

it('fails if the cluster has no keys', () => {
  expect(() => assertSameContents(new Map(), new Map())).toThrow('no keys to compare');
});

import { expect, it } from 'vitest';

import { formatComponents } from './margin-counts.ts';

it.each([
  [1, 2, 'spares 1/1'],
  [0, 0, 'spares 0/0'],
  [0, 2, '2 free servers but no spare proxy'],
])('counts %i spares and %i free servers', (total, freeServerCount, text) => {
  const components = [
    { kind: 'etcd', up: 2, total: 3 },
    { kind: 'replica', up: 0, total: 0 },
    { kind: 'spare', up: total, total },
  ] as const;
  expect(formatComponents(components, freeServerCount)).toBe(`etcd 2/3, ${text}`);
});

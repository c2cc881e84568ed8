import { expect, test } from 'vitest';
import { isClusterWide } from './pubsub-scope.ts';

const NODE = { isStandalone: false, isPeerLink: false };
const STANDALONE = { isStandalone: true, isPeerLink: false };

test.each([
  ['channel', 'news', NODE, true],
  ['pattern', '*', NODE, true],
  ['channel', '__keyspace@0__:a', NODE, false],
  ['pattern', '__keyevent@0__:*', NODE, false],
  ['pattern', '__key*', NODE, true],
  ['channel', '__keyspace@0__:a', STANDALONE, true],
  ['shard', 'news', STANDALONE, false],
  ['channel', 'news', { isStandalone: true, isPeerLink: true }, false],
] as const)('%s %s for %o is cluster-wide: %s', (kind, name, listener, expected) => {
  expect(isClusterWide(kind, name, listener)).toBe(expected);
});

import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

// Code that takes `keySlot` for the slot of a cluster's key ignores the prefix rules, and can delete that key.
test('only these files compute slots without a KeyPlacement', () => {
  const sources = [':/packages/*/src/*', ':/apps/*/src/*', ':/!packages/slots', ':/!*.test.ts'];
  const args = [
    'grep',
    '--untracked',
    '--full-name',
    '-lE',
    String.raw`\b(keySlot|stringKeySlot)\(`,
  ];
  const found = execFileSync('git', [...args, '--', ...sources], {
    cwd: import.meta.dirname,
    encoding: 'utf8',
  });
  expect(found.trim().split('\n')).toEqual([
    // The slot of a prefix itself.
    'packages/admin/src/clusters/key-prefixes.ts',
    // The slot map of a cluster client.
    'packages/local-cluster/src/tour-workload.ts',
    // A Redis Cluster.
    'packages/migration/src/protocol/key-frames.ts',
    // Hash tags, and a checksum.
    'packages/proxy-core/src/commands/cross-shard/key-in-slot.ts',
    'packages/proxy-core/src/commands/cross-shard/move-journal.ts',
    'packages/proxy-core/src/commands/cross-shard/scan-cursor.ts',
    // CLUSTER KEYSLOT.
    'packages/proxy-core/src/member/cluster-command.ts',
  ]);
});

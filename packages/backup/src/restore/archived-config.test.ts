import { clusterConfigFields, DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { expect, it, vi } from 'vitest';

import { createMemoryArchive } from '../../test/memory-archive.ts';
import { findSettingChanges } from './archived-config.ts';

it('names the settings of a newer release, and restores the others', () => {
  const warn = vi.fn<(message: string) => void>();
  const settings = { newer: '1', 'redis.newer-too': '1', 'redis.hz': '20' };
  const { changes } = findSettingChanges({ settings, users: [] }, DEFAULT_CLUSTER_CONFIG, warn);
  expect(changes).toEqual([{ name: 'hz', from: null, to: '20' }]);
  expect(warn.mock.calls.join()).toMatch(/^newer is not restored.*newer-too is not restored/);
});

it('leaves sharding as it is, because it depends on the shape of the target', () => {
  const warn = vi.fn<(message: string) => void>();
  const unsharded = { ...DEFAULT_CLUSTER_CONFIG, sharding: false };
  expect(findSettingChanges({ settings: {}, users: [] }, unsharded, warn).changes).toEqual([]);
  const archived = { settings: Object.fromEntries(clusterConfigFields(unsharded)), users: [] };
  expect(findSettingChanges(archived, DEFAULT_CLUSTER_CONFIG, warn).changes).toEqual([]);
  expect(warn.mock.calls.join()).toMatch(/^sharding is not restored[^,]*$/);
});

it('does not guess the compression of archived values', async () => {
  const { archive } = await createMemoryArchive();
  await archive.write('config/1', { settings: { compression_strategy: 'lz4' }, users: [] });
  await expect(archive.readConfig('config/1')).rejects.toMatchObject({ code: 'ARCHIVE_TOO_NEW' });
});

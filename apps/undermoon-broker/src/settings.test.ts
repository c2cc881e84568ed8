import { printConfig, readSettings } from '@undermoon/settings';
import { expect, test } from 'vitest';

import { BROKER_PROGRAM } from './settings.ts';

const read = (line: string, file = '') =>
  readSettings(BROKER_PROGRAM, { argv: line.split(' '), env: {}, readFile: () => file });

test.each([
  ['--storage-type=memory --meta-filename=metadata', '--auto-update-meta-file'],
  ['--storage-name=a', '--storage-type=http'],
  ['--kubernetes-namespace=a', '--storage-type=kubernetes'],
  ['--etcd-prefix=a/', '--storage-type=etcd'],
  ['--replica-addresses=a:1', '--sync-meta-interval=1'],
  ['--storage-type=http --audit-files=2', '--audit-file=a'],
])('warns about "%s" unless %s is added', (line, fix) => {
  expect(read(line).warnings).toMatchObject([{ code: 'NO_EFFECT' }]);
  expect(read(`${line} ${fix}`).warnings).toEqual([]);
});

test('accepts a file with all defaults silently', () => {
  const defaults = read('a.toml');
  const { values, warnings } = read('a.toml', printConfig(BROKER_PROGRAM, defaults));
  expect({ values, warnings }).toEqual({ values: defaults.values, warnings: [] });
});

test.each([
  ['', 'file'],
  ['meta_filename = "a"', 'file'],
  ['storage_type = "memory"\nmeta_filename = "a"', 'memory'],
  ['recover_from_meta_file = false\nauto_update_meta_file = false', 'memory'],
  ['recover_from_meta_file = false\nupdate_meta_file_interval = 10', 'file'],
  ['storage_type = "memory"\nrecover_from_meta_file = true', 'file'],
  ['storage_type = "http"\nrecover_from_meta_file = true', 'http'],
])('reads the file %j as %s storage', (file, type) => {
  expect(read('a.toml', file).values.storage_type).toBe(type);
});

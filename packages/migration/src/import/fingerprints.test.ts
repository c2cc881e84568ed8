import { expect, it } from 'vitest';

import { FingerprintSet } from './fingerprints.ts';
import { KeyOwner, KeyOwners } from './key-owners.ts';

const DATABASES = { from: 0, to: 0 };

it('stores the start of the SHA-256 of each key', () => {
  const owners = new KeyOwners();
  new KeyOwner(owners, 'a', DATABASES).admit('abc', 'value');
  const parts = owners.listWritten().get('a') ?? [];
  expect(parts.map((part) => part.toString('hex'))).toEqual(['ba7816bf8f01cfea']);
});

it('finds the keys that a source has written, in any part, and no others', () => {
  const owners = new KeyOwners();
  const keys = Array.from({ length: 40_000 }, (_, i) => `\xff${i}`);
  owners.addExisting(0, 'skipped', false);
  const owner = new KeyOwner(owners, 'a', DATABASES);
  for (const key of [...keys, 'skipped']) owner.admit(key, 'value');
  new KeyOwner(owners, 'b', DATABASES).admit('foreign', 'value');
  const parts = owners.listWritten().get('a') ?? [];
  const written = new FingerprintSet(parts);
  expect(parts).toHaveLength(2);
  expect([...keys, 'skipped', 'foreign'].filter((key) => !written.has(key))).toEqual([
    'skipped',
    'foreign',
  ]);
});

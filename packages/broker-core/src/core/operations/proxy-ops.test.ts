import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import { expect, test } from 'vitest';
import { addProxyCommand, CheckedStore, proxyAt } from '../../../test/store-fixture.ts';
import { parseDump } from '../state/restore.ts';

test('dumps zone and weight if set, and updates them on registration', () => {
  const store = new CheckedStore();
  store.must(addProxyCommand(1));
  expect(JSON.stringify(metaStoreToJson(store.state))).not.toMatch(/zone|weight|replica_address/);
  store.must(addProxyCommand(2, 'h2', null, { zone: 'x', weight: 250 }));
  store.must(addProxyCommand(3, 'h3', null, { replicaAddress: '10.0.0.3:6002' }));
  const labelled = store.state;
  expect(store.code(addProxyCommand(2))).toBe('ALREADY_EXISTED');
  expect(store.state).toBe(labelled);
  expect(store.code(addProxyCommand(2, 'other', null, { zone: 'y' }))).toBe('ALREADY_EXISTED');
  expect(store.state.proxies.get(proxyAt(2))).toMatchObject({ zone: 'y', weight: 250, host: 'h2' });
  // The metadata sent to proxies is unchanged, so the epoch is too.
  expect(store.state.globalEpoch).toBe(labelled.globalEpoch);
  const dump = JSON.parse(JSON.stringify(metaStoreToJson(store.state))) as unknown;
  const read = parseDump(dump);
  assert(read.ok);
  expect(read.value.proxies.get(proxyAt(3))?.replicaAddress).toBe('10.0.0.3:6002');
  expect(metaStoreToJson(read.value)).toEqual(dump);
});

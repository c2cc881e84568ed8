import { expect, test } from 'vitest';
import { createPod, createState, proxyAddress } from '../../../test/state-fixture.ts';
import { listControlMembers, listMovedProxies } from './locations.ts';

// The stored hosts are the names of the pods, as with the original operator.
test('moves proxies to the nodes and zones of their pods', () => {
  const address = proxyAddress('um-a-0');
  const list = (node: string | null, zones: [string, string | null][]) =>
    listMovedProxies(createState({ pods: [createPod('um-a-0', { node })] }), new Map(zones));
  expect(list('node1', [['node1', 'z1']])).toEqual([{ address, host: 'node1', zone: 'z1' }]);
  expect(list('node1', [])).toEqual([{ address, host: 'node1', zone: null }]);
  expect(list('um-a-0', [['um-a-0', 'z1']])).toHaveLength(1);
  expect(list('um-a-0', [['um-a-0', null]])).toEqual([]);
  expect(list(null, [])).toEqual([]);
  expect(listMovedProxies(createState({ store: null }), new Map())).toEqual([]);
});

test('lists the ready brokers and coordinators with their nodes', () => {
  const pods = [
    createPod('um-a-0'),
    createPod('um-coordinator-x', { component: 'coordinator', node: 'node2' }),
    createPod('um-broker-0', { component: 'broker' }),
    createPod('um-broker-1', { component: 'broker', isReady: false }),
    createPod('um-broker-2', { component: 'broker', deletionDeadline: 1 }),
  ];
  expect(listControlMembers(createState({ pods }))).toEqual([
    { kind: 'broker', name: 'um-broker-0', host: 'node1', isUp: true },
    { kind: 'coordinator', name: 'um-coordinator-x', host: 'node2', isUp: true },
  ]);
});

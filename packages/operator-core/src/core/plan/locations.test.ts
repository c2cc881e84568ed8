import { expect, test } from 'vitest';
import { createPod, createState, proxyAddress } from '../../../test/state-fixture.ts';
import { listControlMembers, listMovedProxies } from './locations.ts';
import type { ObservedPod } from './observed-state.ts';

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

test('counts the brokers and coordinators against the spec', () => {
  const list = (pods: ObservedPod[]): string[] => {
    const state = createState({ pods: [createPod('um-a-0'), ...pods] });
    const spec = { ...state.resource.spec, brokers: 3, coordinators: 1 };
    return listControlMembers({ ...state, resource: { ...state.resource, spec } }).map(
      ({ name, host, isUp }) => `${name} on ${host} is ${isUp ? 'up' : 'down'}`,
    );
  };
  expect(
    list([
      createPod('um-broker-0', { component: 'broker', deletionDeadline: 1 }),
      createPod('um-broker-1', { component: 'broker', node: 'node2' }),
      // Its replacement is ready, so nothing is missing.
      createPod('um-coordinator-x', { component: 'coordinator', isReady: false }),
      createPod('um-coordinator-y', { component: 'coordinator', node: 'node2' }),
    ]),
  ).toEqual([
    'um-broker-1 on node2 is up',
    'um-broker-0 on node1 is down',
    'um-broker-2 on no node is down',
    'um-coordinator-y on node2 is up',
  ]);
  const pending = createPod('um-coordinator-z', {
    component: 'coordinator',
    isReady: false,
    node: null,
  });
  expect(list([pending]).slice(3)).toEqual(['um-coordinator-z on no node is down']);
});

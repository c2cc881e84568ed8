import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { listFunctionSources, findJoinedServers } from './function-sources.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';

function address(port: number): NodeAddress {
  const parsed = parseNodeAddress(`10.0.0.1:${port}`);
  if (parsed === null) throw new Error(`${port}`);
  return parsed;
}

function createTable(local: readonly number[], peers: readonly number[]): RoutingTable {
  const targets = peers.map((port) => ({ address: address(port), movedSuffix: new Uint8Array() }));
  return {
    ...EMPTY_TABLE,
    localNodes: local.map(address),
    peerStart: local.length,
    peers: targets,
  };
}

test('detects newly added servers', () => {
  expect(findJoinedServers(createTable([1], []), createTable([1, 2], [5]))).toEqual([address(2)]);
  expect(findJoinedServers(createTable([1, 2], []), createTable([2], []))).toEqual([]);
  expect(findJoinedServers(EMPTY_TABLE, createTable([1, 2], []))).toEqual([address(1), address(2)]);
});

test('prefers local servers, then at most three proxies', () => {
  const none = new Set<NodeAddress>();
  const sources = listFunctionSources(createTable([1, 2, 3], [5, 6, 7, 8, 9]), address(3), none);
  expect(sources).toEqual([1, 2, 8, 9, 5].map(address));
  expect(
    listFunctionSources(createTable([1, 2, 3], []), address(3), new Set([address(1)])),
  ).toEqual([2, 1].map(address));
  expect(listFunctionSources(createTable([1], [5]), address(1), none)).toEqual([address(5)]);
  expect(listFunctionSources(createTable([1], []), address(1), none)).toEqual([]);
});

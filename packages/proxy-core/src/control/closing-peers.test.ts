import { parseNodeAddress } from '@undermoon/cluster-meta';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import { EMPTY_TABLE } from '../routing/routing-table.ts';
import { Connector } from '../sockets/connector.ts';
import { ClosingPeers } from './closing-peers.ts';

test('the only owner of slots waits briefly for other proxies that are about to stop', () => {
  let nowMs = 0;
  const peers = new ClosingPeers({
    clock: { ...systemClock, monotonicMs: () => nowMs },
    peers: new Connector({ tls: null, logger: silentLogger }),
    announceAddress: parseNodeAddress('127.0.0.1:6001')!,
  });
  const localNodes = [parseNodeAddress('127.0.0.1:7001')!];
  peers.begin({ ...EMPTY_TABLE, localNodes, peerStart: 1 }, 60_000);
  expect(peers.isNeeded).toBe(true);
  nowMs = 250;
  expect(peers.isNeeded).toBe(false);
});

import { expect, test } from 'vitest';
import {
  countFreeClients,
  countFreeDedicated,
  countFreePeers,
  getControlLimit,
} from './connection-budget.ts';
import {
  DEDICATED_CONNECTIONS,
  INCOMING_CONNECTIONS,
  LoopCounters,
  SERVER_FILES,
} from './loop-counters.ts';

test.each([
  [65_000, 10_000],
  [22_100, 10_000],
  [896, 406],
])(
  '%i files serve %i workers, and leave room for other connections',
  (connectionFilesMax, expected) => {
    const limits = {
      connectionFilesMax,
      controlConnectionsMax: 16_000,
      dedicatedConnectionsMax: 10_000,
    };
    const counters = new LoopCounters(2);
    let workers = 0;
    for (; countFreeDedicated(limits, counters.of(0)) > 0; workers++) {
      counters.of(workers % 2)[INCOMING_CONNECTIONS]!++;
      counters.of(workers % 2)[DEDICATED_CONNECTIONS]!++;
    }
    expect(workers).toBe(expected);
    const clients = countFreeClients(limits, counters.of(0));
    expect(clients).toBeGreaterThan(10);
    counters.of(0)[INCOMING_CONNECTIONS]! += clients;
    for (const count of [countFreePeers, getControlLimit])
      expect(count(limits, counters.of(1))).toBeGreaterThan(10);
  },
);

test('clients cannot take the files of additional servers', () => {
  const limits = { connectionFilesMax: 896, controlConnectionsMax: 8, dedicatedConnectionsMax: 8 };
  const counters = new LoopCounters(2);
  const before = countFreeClients(limits, counters.of(1));
  counters.of(0)[SERVER_FILES] = 280;
  expect(countFreeClients(limits, counters.of(1))).toBe(before - 280);
});

import { getKeyPlacement, parseNodeAddress } from '@undermoon/cluster-meta';
import { err } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import type { Connector } from '../sockets/connector.ts';
import { MemoryScanner } from './memory-scanner.ts';

test('limits the steps that wait for a server', async () => {
  const client = { call: async () => err('FAILED', 'down'), destroy: () => undefined };
  const connector = { createClient: () => client } as unknown as Connector;
  const scanner = new MemoryScanner(connector, systemClock, () => getKeyPlacement({}));
  const step = async (): Promise<string> => {
    const outcome = await scanner.step(parseNodeAddress('10.0.0.1:7001')!, '0');
    return outcome.ok ? '' : outcome.message;
  };
  const messages = await Promise.all(Array.from({ length: 5 }, step));
  expect(messages).toEqual(['down', 'down', 'down', 'down', 'too many scans are in progress']);
  expect(await step()).toBe('down');
});

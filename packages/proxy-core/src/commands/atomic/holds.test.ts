import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { EMPTY_TABLE, SLOT_BLOCKED } from '../../routing/routing-table.ts';
import type { Hold } from './hold.ts';
import { Holds, type LoopServers } from './holds.ts';

it('makes a handover wait for a transaction on a blocked slot, before the table lists the handover', () => {
  const address = parseNodeAddress('127.0.0.1:6379')!;
  const listOutcomes = (blockedSlot: number): boolean[] => {
    const slots = EMPTY_TABLE.slots.with(blockedSlot, SLOT_BLOCKED);
    const cluster = { slots, table: EMPTY_TABLE, loop: { runningMs: 0 } };
    const holds = new Holds({ cluster } as unknown as LoopServers);
    const master = { server: { group: { address } } };
    holds.all.set('id', { state: 'prepared', info: { slots: [7] }, master } as unknown as Hold);
    const outcomes: boolean[] = [];
    holds.awaitHandover(address, (isOver) => outcomes.push(isOver));
    return outcomes;
  };
  expect(listOutcomes(7)).toEqual([]);
  expect(listOutcomes(8)).toEqual([true]);
});

import { systemClock as clock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import type { Client } from '../request/context.ts';
import { Arena } from '../sockets/slab.ts';
import { PendingInput } from './pending-input.ts';

test('limits the input that is kept for blocked clients, and frees it when they close', () => {
  let recorded = 0;
  const callers = { record: () => recorded++ };
  const slowLog = { settings: { slowerThanUs: 0 }, callerWaitMs: 0, callers };
  const context = { clock, slowLog, loop: { clock, arena: new Arena() } };
  const client = {
    context,
    pendingReplies: 1,
    session: { transaction: null, principal: {}, details: {} },
  };
  const bytes = Buffer.alloc(500_000);
  for (let round = 0; round < 2; round++, recorded = 0) {
    const inputs = Array.from({ length: 100 }, () => new PendingInput(client as unknown as Client));
    for (const input of inputs) input.add(bytes, bytes.length);
    for (const input of inputs) input.close();
    expect(recorded).toBeGreaterThan(0);
    expect(recorded).toBeLessThan(34);
  }
});

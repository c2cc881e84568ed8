import { systemClock } from '@undermoon/runtime/node';
import { expect, it } from 'vitest';
import { ReporterRegistry } from './reporter-registry.ts';

function setUp() {
  let now = 0;
  const registry = new ReporterRegistry({ ...systemClock, monotonicMs: () => now }, 5000);
  const socket = { destroyed: false };
  registry.markActive('a', { host: 'a', socket: { destroyed: false } });
  registry.markActive('b', { host: 'b', socket });
  /** Lets only `a` poll, and returns the voters afterwards. */
  const poll = (times: number, intervalMs = 1000): string => {
    for (let count = 0; count < times; count++) {
      now += intervalMs;
      registry.markActive('a', { host: 'a', socket: { destroyed: false } });
    }
    return registry.listVoters().join();
  };
  return { socket, poll };
}

it('keeps a stalled coordinator in the quorum for the failure timeout', () => {
  const { poll } = setUp();
  expect([poll(5), poll(1)]).toEqual(['a,b', 'a']);
});

it('drops a coordinator whose connection has closed after one missed poll', () => {
  const { socket, poll } = setUp();
  socket.destroyed = true;
  expect([poll(1), poll(1)]).toEqual(['a,b', 'a']);
});

it('gives coordinators one poll to return after the broker has heard from none', () => {
  const { socket, poll } = setUp();
  socket.destroyed = true;
  expect([poll(1, 30_000), poll(1), poll(1)]).toEqual(['a,b', 'a,b', 'a']);
});

it('drops a dead coordinator even if the others poll slowly', () => {
  expect(setUp().poll(2, 10_000)).toBe('a');
});

import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import { LoadWatch } from './load-watch.ts';
import {
  CLIENT_READS,
  CLIENTS_ACTIVE,
  COMMANDS_PROCESSED,
  LoopCounters,
  NET_INPUT_BYTES,
  REQUEST_PAUSES,
} from '../stats/loop-counters.ts';
import { RequestBatcher } from './request-batching.ts';

const connections = { usual: 2, large: 12 };

function createWatch(mayPause: boolean) {
  const all = new LoopCounters(1);
  const counters = all.of(0);
  const batcher = new RequestBatcher(systemClock);
  const time = { active: 1000, idle: 9000 };
  const watch = new LoadWatch(counters, batcher, {
    connections,
    mayPause,
    takeLatencyMs: () => 0.3,
    time: () => ({ ...time }),
  });
  const load = (requests: number, clients: number, activeMs: number): void => {
    counters[COMMANDS_PROCESSED]! += requests;
    counters[CLIENT_READS]! += requests;
    counters[NET_INPUT_BYTES]! += requests * 40;
    counters[CLIENTS_ACTIVE]! += clients;
    time.active += activeMs;
    time.idle += 100 - activeMs;
  };
  return { all, batcher, watch, load };
}

test('pauses and uses one connection while many clients keep the loop busy', () => {
  const { all, batcher, watch, load } = createWatch(true);
  load(6000, 50, 75);
  expect(watch.next(50)).toBe(1);
  expect(batcher.isPausing).toBe(true);
  load(1000, 5, 20);
  expect(watch.next(50)).toBe(2);
  expect(batcher.isPausing).toBe(false);
  expect(all.sum(REQUEST_PAUSES)).toBe(0);
});

test('counts pauses and excludes them from busy time', () => {
  const { all, batcher, watch, load } = createWatch(true);
  load(6000, 50, 75);
  batcher.pauses = 300;
  batcher.pausedMs = 20;
  watch.next(50);
  expect(all.sum(REQUEST_PAUSES)).toBe(300);
  expect(batcher.isPausing).toBe(false);
});

test('ignores disconnected clients', () => {
  const { batcher, watch, load } = createWatch(true);
  load(6000, 6000, 75);
  expect(watch.next(5)).toBe(2);
  expect(batcher.isPausing).toBe(false);
});

test('uses one connection for many clients even if pausing is disabled', () => {
  const { batcher, watch, load } = createWatch(false);
  load(6000, 50, 75);
  expect(watch.next(50)).toBe(1);
  expect(batcher.isPausing).toBe(false);
});

import { expect, test } from 'vitest';
import { Outage } from './outage.ts';

const LIMITS = {
  mayWait: true,
  timeouts: { deadlines: { commandWaitMs: 1000 } },
  retryDelayMs: 100,
};

test('lets commands wait until waitMs after the outage began, then rejects them', () => {
  const outage = new Outage(LIMITS);
  expect(outage.isActive).toBe(false);
  expect(outage.onRequest(5000)).toBe(true);
  expect([outage.isActive, outage.deadlineMs]).toEqual([true, 6000]);
  outage.onRefused(5000);
  expect(outage.onRequest(5999)).toBe(true);
  expect(outage.onRequest(6000)).toBe(false);
  outage.onConnected(7000);
  outage.onReply();
  expect(outage.isActive).toBe(false);
});

test('backs off between connection attempts, up to one second', () => {
  const outage = new Outage(LIMITS);
  const gaps: number[] = [];
  let nowMs = 0;
  for (let i = 0; i < 12; i++) {
    outage.onRefused(nowMs);
    const from = nowMs;
    while (!outage.mayConnect(nowMs)) nowMs += 10;
    gaps.push(nowMs - from);
  }
  expect(gaps).toEqual([100, 200, 300, 400, 500, 600, 700, 800, 900, 1000, 1000, 1000]);
});

test('reconnects immediately after a healthy connection breaks', () => {
  const outage = new Outage(LIMITS);
  outage.onRequest(0);
  outage.onConnected(0);
  outage.onReply();
  outage.onBroken(50);
  expect(outage.mayConnect(50)).toBe(true);
  expect(outage.onRequest(60)).toBe(true);
  expect(outage.deadlineMs).toBe(1060);
});

test('treats a server that accepts and closes connections as one outage', () => {
  const outage = new Outage(LIMITS);
  outage.onRequest(0);
  for (let nowMs = 0; nowMs < 1000; nowMs += 300) {
    outage.onConnected(nowMs);
    outage.onBroken(nowMs + 10);
    expect(outage.mayConnect(nowMs + 10)).toBe(false);
    expect(outage.deadlineMs).toBe(1000);
  }
  expect(outage.onRequest(1000)).toBe(false);
});

test('does not let commands wait when waitMs is 0', () => {
  const outage = new Outage({ ...LIMITS, mayWait: false });
  expect(outage.onRequest(0)).toBe(false);
  expect([outage.isActive, outage.deadlineMs]).toEqual([false, Infinity]);
});

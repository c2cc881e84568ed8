import { describe, expect, it } from 'vitest';

import { formatEvent, isErrorEvent } from './events.ts';

describe('formatEvent', () => {
  const exit = { address: 'h:1', pid: 7, code: null, signal: 'SIGKILL' };

  it('describes a process exit and its consequence', () => {
    expect(formatEvent({ event: 'proxy-exited', ...exit })).toBe(
      'proxy h:1 (pid 7) was killed by SIGKILL',
    );
    expect(formatEvent({ event: 'coordinator-exited', ...exit, left: 1 })).toContain(
      'the other coordinator is still running',
    );
    expect(formatEvent({ event: 'coordinator-exited', ...exit, left: 0 })).toContain(
      'automatic failover is unavailable',
    );
    expect(formatEvent({ event: 'broker-exited', ...exit, code: 1, signal: null })).toContain(
      'exited with code 1: clients are still served',
    );
  });

  it('names only the first problem of an unhealthy cluster', () => {
    const format = (...problems: string[]) =>
      formatEvent({ event: 'cluster-unhealthy', cluster: 'demo', problems });
    expect(format('a')).toBe('demo is unhealthy: a');
    expect(format('a', 'b', 'c')).toBe('demo is unhealthy: a (and 2 more; see "undermoon status")');
  });

  it('describes cluster changes', () => {
    const change = { cluster: 'demo', proxy: null, message: 'From the timeline.' };
    expect(formatEvent({ event: 'failover', ...change })).toBe(change.message);
    expect(formatEvent({ event: 'cluster-deleted', ...change })).toBe(
      'demo was deleted; its processes keep running',
    );
    expect(formatEvent({ event: 'cluster-created', ...change })).toBe('demo was recreated');
  });

  it('distinguishes error events from informational ones', () => {
    expect(isErrorEvent({ event: 'redis-exited', ...exit, proxy: 'h:2' })).toBe(true);
    expect(isErrorEvent({ event: 'cluster-unhealthy', cluster: 'demo', problems: [] })).toBe(true);
    expect(isErrorEvent({ event: 'broker-reachable' })).toBe(false);
    expect(isErrorEvent({ event: 'cluster-healthy', cluster: 'demo', afterMs: 1 })).toBe(false);
  });
});

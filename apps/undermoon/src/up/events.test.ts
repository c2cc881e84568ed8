import { describe, expect, it } from 'vitest';

import { formatEvent, isErrorEvent } from './events.ts';

describe('events as text', () => {
  const exit = { address: 'h:1', pid: 7, code: null, signal: 'SIGKILL' };

  it('names the process, how it ended, and what that means', () => {
    expect(formatEvent({ event: 'proxy-exited', ...exit })).toBe(
      'proxy h:1 (pid 7) was ended by SIGKILL',
    );
    expect(formatEvent({ event: 'coordinator-exited', ...exit, left: 1 })).toContain(
      'the other one goes on',
    );
    expect(formatEvent({ event: 'coordinator-exited', ...exit, left: 0 })).toContain(
      'there is no failover',
    );
    expect(formatEvent({ event: 'broker-exited', ...exit, code: 1, signal: null })).toContain(
      'ended with exit code 1: clients go on',
    );
  });

  it('says what was done to the cluster', () => {
    expect(formatEvent({ event: 'cluster-deleted', cluster: 'demo' })).toBe(
      'demo was deleted; its processes go on',
    );
    expect(formatEvent({ event: 'cluster-created', cluster: 'demo' })).toBe(
      'demo was created again',
    );
  });

  it('tells trouble from news', () => {
    expect(isErrorEvent({ event: 'redis-exited', ...exit, proxy: 'h:2' })).toBe(true);
    expect(isErrorEvent({ event: 'cluster-unhealthy', cluster: 'demo', problems: [] })).toBe(true);
    expect(isErrorEvent({ event: 'broker-reachable' })).toBe(false);
    expect(isErrorEvent({ event: 'cluster-healthy', cluster: 'demo', afterMs: 1 })).toBe(false);
  });
});

import type { MetaSnapshot, ProblemEvent } from '@undermoon/broker-api/client';
import { expect, it, vi } from 'vitest';

import type { MonitorView } from '../status/view.ts';
import { ProblemRecorder } from './problem-recorder.ts';

class Driver {
  timeline: readonly (ProblemEvent & { time: number })[] = [];
  time = 0;
  /** How far the wall clock has been set forward. */
  stepMs = 0;
  role: 'active' | 'follower' = 'active';
  brokerError: string | null = null;
  recorder = this.createRecorder();

  get durations(): (number | null)[] {
    return this.timeline.map(({ problem }) => problem.durationMs);
  }

  createRecorder(): ProblemRecorder {
    return new ProblemRecorder({
      state: () => ({ timeline: this.timeline }) as unknown as MetaSnapshot,
      getRole: () => this.role,
      recordProblems: async (events) => {
        const added = events.map((event) => ({ ...event, time: this.time }));
        this.timeline = [...this.timeline, ...added];
        return true;
      },
    });
  }

  async run(seconds: number, problemCount: number): Promise<void> {
    const problems = Array.from({ length: problemCount }, (_, n) => ({
      code: 'SERVER_BUSY',
      subject: `h:${n}`,
      severity: 'critical',
      cluster: null,
      message: 'it is busy',
    }));
    await this.show(seconds, problems);
  }

  async show(
    seconds: number,
    problems: readonly object[],
    proxies: readonly object[] = [],
  ): Promise<void> {
    for (let second = 0; second < seconds; second++, this.time += 1000) {
      const { time, brokerError } = this;
      const view = { time: time + this.stepMs, brokerError, problems, snapshot: { proxies } };
      await this.recorder.update(view as unknown as MonitorView, time);
    }
  }
}

const PROXY = { address: 'h:1', host: 'a', cluster: 'demo', nodes: [{ address: 'h:2', shard: 3 }] };

function createDown(code: string, subject: string, severity = 'warning'): object {
  return { code, subject, severity, cluster: 'demo', message: `${subject} is down` };
}

function listCodes({ timeline }: Driver): string[] {
  return timeline.flatMap(({ kind, problem }) => (kind === 'problem-started' ? problem.code : []));
}

it('records a broken link only if it outlasts one slow check', async () => {
  const driver = new Driver();
  await driver.show(5, [createDown('LINK_DOWN', 'h:1')], [PROXY]);
  expect(listCodes(driver)).toEqual([]);
  await driver.show(2, [createDown('LINK_DOWN', 'h:1')], [PROXY]);
  expect(listCodes(driver)).toEqual(['LINK_DOWN']);
});

it('never says that a proxy that stays dead has stopped being down', async () => {
  const driver = new Driver();
  await driver.show(10, [createDown('PROXY_UNREACHABLE', 'h:1')], [PROXY]);
  await driver.show(20, [createDown('PROXY_FAILED', 'h:1')], [PROXY]);
  await driver.show(10, [], []);
  expect(driver.timeline.map(({ kind, message }) => `${kind} ${message}`)).toEqual([
    'problem-started Since 00:00:00 UTC: h:1 is down.',
    'problem-started Since 00:00:10 UTC: h:1 is down.',
    'problem-changed Continues as PROXY_FAILED after 10 s: h:1 is down.',
    'problem-ended Removed from the installation after 20 s: h:1 is down.',
  ]);
  expect(driver.timeline[0]?.problem).toMatchObject({ hosts: ['a'], shards: [3], proxy: 'h:1' });
});

it('dates an outage from its first failed probe, not from its confirmation', async () => {
  const driver = new Driver();
  await driver.show(4, []);
  const failure = { ...createDown('SHARD_UNAVAILABLE', 'demo'), failures: [{ since: 1000 }] };
  await driver.show(6, [failure]);
  await driver.show(10, []);
  expect(driver.durations).toEqual([null, 9000]);
});

it('follows a dead server that is no longer in a shard until it is back', async () => {
  const driver = new Driver();
  await driver.show(10, [createDown('REPLICA_UNREACHABLE', 'h:2')], [PROXY]);
  await driver.show(20, [createDown('SPARE_UNREACHABLE', 'h:2', 'info')], [PROXY]);
  await driver.show(10, [], [PROXY]);
  expect(driver.timeline.slice(2).map(({ message }) => message)).toEqual([
    'Continues as SPARE_UNREACHABLE after 10 s: h:2 is down.',
    'Ended after 20 s: h:2 is down.',
  ]);
});

it('counts the commands that fail during a problem, and records a direct change once', async () => {
  const driver = new Driver();
  const servers = [{ address: 'h:2', directChanges: [{ command: 'FLUSHALL', time: 500 }] }];
  const fail = (unavailable: number): object[] => [
    { ...PROXY, report: { cluster: 'demo', bootId: 'x', errors: { unavailable }, servers } },
  ];
  await driver.show(1, [], fail(100));
  await driver.show(10, [], fail(101));
  await driver.show(1, [createDown('SERVER_BUSY', 'h:2', 'critical')], fail(111));
  driver.stepMs = 3_600_000;
  await driver.show(10, [], fail(131));
  expect(driver.timeline).toMatchObject([
    { kind: 'direct-change', problem: { code: 'FLUSHALL', hosts: ['a'], shards: [3] } },
    { kind: 'commands-failed', problem: { count: 30, durationMs: 1000 } },
  ]);
});

it('ignores a blip, and records a problem once across a change of the leader', async () => {
  const driver = new Driver();
  await driver.run(1, 1);
  await driver.run(9, 0);
  await driver.run(10, 1);
  driver.recorder = driver.createRecorder();
  await driver.run(20, 1);
  await driver.run(60, 0);
  expect(driver.timeline.map(({ message }) => message)).toEqual([
    'Since 00:00:10 UTC: it is busy.',
    'Ended after 30 s: it is busy.',
  ]);
});

it('records what a follower saw without its storage once it is elected', async () => {
  const driver = Object.assign<Driver, Partial<Driver>>(new Driver(), {
    role: 'follower',
    brokerError: 'no quorum',
  });
  await driver.run(93, 1);
  await driver.run(100, 0);
  driver.brokerError = null;
  await driver.run(5, 0);
  expect(driver.durations).toEqual([]);
  driver.role = 'active';
  await driver.run(5, 0);
  expect(driver.durations).toEqual([null, 93_000]);
});

it('limits the events of a flapping problem and of a mass failure', async () => {
  const [flapping, mass] = [new Driver(), new Driver()];
  for (let round = 0; round < 200; round++) await flapping.run(15, round % 2);
  expect(flapping.timeline).toHaveLength(9);
  await mass.run(5, 500);
  expect(mass.timeline).toHaveLength(20);
});

it('reads the timeline again only after it has changed', async () => {
  const driver = new Driver();
  const get = vi.fn<() => string>(() => 'failover');
  driver.timeline = [Object.defineProperty({} as Driver['timeline'][number], 'kind', { get })];
  await driver.run(10, 0);
  expect(get).toHaveBeenCalledTimes(1);
  await driver.run(10, 1);
  expect(driver.timeline).toHaveLength(2);
  expect(get).toHaveBeenCalledTimes(2);
});

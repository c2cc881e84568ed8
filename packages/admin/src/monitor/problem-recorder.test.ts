import type { MetaSnapshot, ProblemEvent } from '@undermoon/broker-api/client';
import { expect, it, vi } from 'vitest';

import type { MonitorView } from '../status/view.ts';
import { ProblemRecorder } from './problem-recorder.ts';

class Driver {
  timeline: readonly (ProblemEvent & { time: number })[] = [];
  time = 0;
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
    for (let second = 0; second < seconds; second++, this.time += 1000) {
      const { time, brokerError } = this;
      await this.recorder.update({ time, brokerError, problems } as unknown as MonitorView);
    }
  }
}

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

import { describe, expect, it } from 'vitest';
import { EventQueue, Machine, Network, Process, SeededRandom } from './index.ts';

describe('the event queue', () => {
  it('runs events in time order, and in scheduling order on ties', () => {
    const queue = new EventQueue();
    const random = new SeededRandom(7);
    const times = Array.from({ length: 500 }, () => random.below(50));
    const seen: [number, number][] = [];
    for (const [index, time] of times.entries()) queue.after(time, () => seen.push([time, index]));
    queue.runFor(50);
    expect(seen).toHaveLength(500);
    expect(seen).toEqual(seen.toSorted(([a, i], [b, j]) => a - b || i - j));
    expect(queue.now).toBe(50);
  });

  it('skips cancelled events and preserves delays when time is skipped', () => {
    const queue = new EventQueue();
    const seen: number[] = [];
    queue.after(10, () => seen.push(queue.now)).run = null;
    queue.after(20, () => seen.push(queue.now));
    queue.skip(1000);
    queue.runFor(20);
    expect(seen).toEqual([1020]);
  });
});

describe('a process', () => {
  it('handles its backlog when it resumes, and nothing after it is killed', () => {
    const { queue, processes } = createTwo();
    const [first] = processes;
    const seen: string[] = [];
    first.after(10, () => seen.push('early'));
    first.after(100, () => seen.push('late'));
    first.freeze();
    queue.runFor(50);
    expect(seen).toEqual([]);
    first.thaw();
    expect(seen).toEqual(['early']);
    first.kill();
    first.start();
    queue.runFor(100);
    expect(seen).toEqual(['early']);
  });
});

describe('a call', () => {
  it('succeeds, is refused by a dead process, and is lost if the process dies', () => {
    const { queue, processes, call } = createTwo();
    const seen: string[] = [];
    call((answer) => answer('yes'), seen);
    queue.runFor(10);
    call(() => undefined, seen);
    queue.runFor(10);
    processes[1].kill();
    queue.runFor(10);
    call((answer) => answer('yes'), seen);
    queue.runFor(10);
    expect(seen).toEqual(['yes', 'LOST', 'REFUSED']);
  });

  it('times out on a cut link but is still delivered once the link is restored', () => {
    const { queue, network, machines, call } = createTwo();
    const seen: string[] = [];
    const restore = network.impair(machines[0], machines[1], { mode: 'drop' });
    call((answer) => {
      seen.push('arrived');
      answer('yes');
    }, seen);
    queue.runFor(2000);
    expect(seen).toEqual(['TIMEOUT']);
    restore();
    queue.runFor(10_000);
    expect(seen).toEqual(['TIMEOUT', 'arrived']);
  });

  it('is refused by a firewall although the process is alive', () => {
    const { queue, network, machines, call } = createTwo();
    const seen: string[] = [];
    network.impair(machines[0], machines[1], { mode: 'reject' });
    call((answer) => answer('yes'), seen);
    queue.runFor(10);
    expect(seen).toEqual(['REFUSED']);
  });
});

function createTwo() {
  const queue = new EventQueue();
  const network = new Network(queue, new SeededRandom(1));
  const machines = [new Machine('one', queue), new Machine('two', queue)] as const;
  const processes = [new Process('a', machines[0]), new Process('b', machines[1])] as const;
  for (const process of processes) process.start();
  const call = (handle: (answer: (value: string) => void) => void, seen: string[]): void =>
    network.call<string>({
      from: processes[0],
      to: processes[1],
      timeoutMs: 1000,
      handle,
      onReply: (value) => seen.push(value),
      onFailure: (failure) => seen.push(failure),
    });
  return { queue, network, machines, processes, call };
}

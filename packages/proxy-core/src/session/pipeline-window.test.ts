import { COMMAND_ID } from '@undermoon/commands';
import { expect, test } from 'vitest';
import { PipelineWindow } from './pipeline-window.ts';

const { GET, SINTER, HGETALL } = COMMAND_ID;

function getSize(window: PipelineWindow, id: number): number {
  let size = 0;
  while (window.hasRoom(id, size)) size++;
  return size;
}

/** Sends twenty full windows of one command. `queuesMs` are the waits for other clients, which repeat. */
function run(
  id: number,
  { commandMs = 0.001, bytes = 10, linkMs = 0, queuesMs = [0] as readonly number[] },
  window = new PipelineWindow(),
) {
  for (let i = 0; i < 20; i++) {
    const count = getSize(window, id);
    window.replyBytes = count * bytes;
    window.resize(id, count, queuesMs[i % queuesMs.length]! + linkMs + count * commandMs, linkMs);
  }
  return window;
}

test.for([
  ['cheap commands', GET, {}, 8192],
  ['cheap commands across a slow link', HGETALL, { linkMs: 2 }, 4608],
  ['cheap commands behind other clients', GET, { queuesMs: [3000] }, 8192],
  ['cheap commands that could be slow, behind other clients', HGETALL, { queuesMs: [400] }, 8192],
  ['the same, if the wait varies', HGETALL, { queuesMs: [20, 60, 120, 180, 60] }, 8192],
  ['large replies', GET, { bytes: 1_000_000 }, 8],
  ['commands of 2 ms', SINTER, { commandMs: 2 }, 25],
  ['commands of 2 ms behind other clients', SINTER, { commandMs: 2, queuesMs: [100] }, 16],
  ['commands of 1 s', SINTER, { commandMs: 1000 }, 2],
] as const)('finds the size for %s', ([, id, load, size]) => {
  expect(getSize(run(id, load), id)).toBe(size);
});

test('does not apply the size of one command to another', () => {
  expect(getSize(run(HGETALL, {}), SINTER)).toBe(8);
});

test('starts again when a command has become slow', () => {
  const window = run(SINTER, {});
  window.review(100);
  expect(getSize(window, SINTER)).toBe(512);
  window.review(300);
  expect(getSize(window, SINTER)).toBe(8);
});

test('grows again if other clients become slow during a pipeline', () => {
  expect(getSize(run(HGETALL, { queuesMs: [400] }, run(HGETALL, {})), HGETALL)).toBe(8192);
});

test('shrinks if a command becomes slow during a pipeline', () => {
  expect(getSize(run(SINTER, { commandMs: 2 }, run(SINTER, {})), SINTER)).toBe(25);
});

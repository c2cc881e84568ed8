import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';
import { parseMigrationTask, type MigrationTask } from '@undermoon/cluster-meta';
import { listenAsProxy } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import { requestCancel } from './request-cancel.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

/** Starts a fake migration source with a fixed reply, and records the request it receives. */
async function startFakeSource(reply: string): Promise<{ task: MigrationTask; got: () => string }> {
  let got = '';
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      got += bytes.toString();
      if (reply === '') socket.end();
      else socket.write(reply);
    });
  });
  servers.push(server);
  const words = `demo MIGRATING 1 0-99 7 ${await listenAsProxy(server)} 10.0.0.1:7001 10.0.0.2:6001 10.0.0.2:7001`;
  const task = parseMigrationTask(words);
  assert(task.ok);
  return { task: task.value, got: () => got };
}

test.each([
  ['+CANCELLED\r\n', 'cancelled'],
  ['+COMMITTED\r\n', 'committed'],
  ['-TASK_NOT_FOUND\r\n', 'unknown'],
  // A proxy of undermoon 0.6.
  ['-Invalid sub command\r\n', 'unknown'],
  ['+OK\r\n', 'unknown'],
  ['+CANCELLED maybe\r\n', 'unknown'],
  ['', 'unknown'],
] as const)('%j is %s', async (reply, expected) => {
  const { task, got } = await startFakeSource(reply);
  expect(await requestCancel(task)).toBe(expected);
  expect(got()).toMatch(/^\*11\r\n\$5\r\nUMCTL\r\n\$9\r\nCANCELMGR\r\n\$4\r\ndemo\r\n/);
});

test('does not treat a timeout as a confirmation', async () => {
  const { task } = await startFakeSource('+CANC');
  expect(await requestCancel(task)).toBe('unknown');
});

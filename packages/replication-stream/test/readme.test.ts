import path from 'node:path';
import { RawClient, startRedis } from '@undermoon/testkit';
import { afterEach, expect, it, vi } from 'vitest';
import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';
import { send } from './data-set.ts';

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

it('runs the change feed of the README', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server);
  await send(client, 'SET', 'user:1', 'Grace');
  vi.stubEnv('REDIS_URL', `redis://${server.address}`);
  const lines: string[] = [];
  vi.spyOn(console, 'log').mockImplementation((line: string) => {
    lines.push(line);
    if (line === 'string user:1') void send(client, 'SET', 'user:2', 'Ada');
    if (line === 'SET user:2 Ada') process.emit('SIGINT');
  });
  await runReadmeExample(path.dirname(import.meta.dirname));
  expect(lines).toEqual(['full resync', 'string user:1', 'SET user:2 Ada']);
});

it('runs the low-level example of the README', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server);
  await send(client, 'SET', 'user:1', 'Grace');
  vi.stubEnv('REDIS_PORT', `${server.port}`);
  const lines: string[] = [];
  vi.spyOn(console, 'log').mockImplementation((line: string) => {
    lines.push(line);
    if (line === 'string user:1') void send(client, 'SET', 'user:2', 'Ada');
    if (line.endsWith('SET user:2 Ada')) process.emit('SIGINT');
  });
  await runReadmeExample(path.dirname(import.meta.dirname), 1);
  expect(lines).toEqual([
    'string user:1',
    expect.stringMatching(/^\d+: SET user:2 Ada$/),
    'ended: CLOSED',
  ]);
});

import path from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';
import { TransferFixture } from './transfer-fixture.ts';

const fixture = new TransferFixture();

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

it('runs the example of the README', async () => {
  const { source, destination } = fixture;
  await source.command('MSET', 'user:1', 'Grace', 'user:2', 'Ada');
  vi.stubEnv('SOURCE', fixture.sourceServer.address);
  vi.stubEnv('DESTINATION', fixture.destinationServer.address);
  const log = vi.spyOn(console, 'log').mockImplementation(() => undefined);
  await runReadmeExample(path.dirname(import.meta.dirname));
  expect(log.mock.calls).toEqual([['copied 2 keys']]);
  const read = ['MGET', 'user:1', 'user:2'];
  expect(await destination.command(...read)).toEqual(await source.command(...read));
});

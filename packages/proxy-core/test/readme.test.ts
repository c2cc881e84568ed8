import path from 'node:path';
import { startRedis } from '@undermoon/testkit';
import { expect, test, vi } from 'vitest';
import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';

test('runs the example in the README', async () => {
  const redis = await startRedis();
  vi.stubEnv('REDIS_ADDRESS', redis.address);
  await expect(runReadmeExample(path.join(import.meta.dirname, '..'))).resolves.toBeUndefined();
  await redis.stop();
});

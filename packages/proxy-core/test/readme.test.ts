import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';
import { createProxyServer, type ProxyServer } from '../src/index.ts';

const PACKAGE = path.join(import.meta.dirname, '..');

test('runs the opening recipe of the README, which has at most five lines', async () => {
  await using redis = await startRedis();
  const readme = await readFile(path.join(PACKAGE, 'README.md'), 'utf8');
  const lines = /^```js\n(.*?)\n```$/ms.exec(readme)?.[1]?.split('\n') ?? [];
  expect(lines.length).toBeLessThanOrEqual(5);
  expect(lines[0]).toBe("import { createProxyServer } from '@undermoon/proxy-core';");
  const body = lines
    .slice(1)
    .join('\n')
    .replace('127.0.0.1:6379', redis.address)
    .replace(':6380', ':0');
  const source = `export default async (createProxyServer, console) => {${body}\nreturn proxy; }`;
  const recipe = (await import(`data:text/javascript,${encodeURIComponent(source)}`)) as {
    default: (create: unknown, output: unknown) => Promise<ProxyServer>;
  };
  await using proxy = await recipe.default(createProxyServer, { log: () => undefined });
  const client = await RawClient.connect(proxy.address);
  expect(await client.command('INCR', 'visits')).toMatchObject({ type: 'integer' });
  await client.close();
});

test('runs the example in the README', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  vi.stubEnv('REDIS_ADDRESS', redis.address);
  await expect(runReadmeExample(PACKAGE)).resolves.toBeUndefined();
});

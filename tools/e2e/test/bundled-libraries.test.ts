// The built libraries inside an application that esbuild has bundled, in a process of its own.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';

import { startRedis } from '@undermoon/testkit';
import { build } from 'esbuild';
import { expect, it, onTestFinished } from 'vitest';

const ZSTD = '@bokuweb/zstd-wasm';

/** Never calls `process.exit`, so it ends only if `close` releases everything. */
const APPLICATION = `
import { once } from 'node:events';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { createBroker } from '@undermoon/broker-core';
import { createConsole } from '@undermoon/console';
import { createCoordinator } from '@undermoon/failover';
import { createProxyServer } from '@undermoon/proxy-core';

async function main() {
  const address = '127.0.0.1:0';
  const warnings = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (_, message) => warnings.push(message) };
  const broker = createBroker({ address, logger, console: createConsole() });
  await broker.listen();
  const coordinator = createCoordinator({ metricsAddress: address, broker: broker.client });
  await coordinator.listen();
  const proxy = await createProxyServer({ address }).listen();
  proxy.setMetadata({
    epoch: 1,
    clusterName: 'bundled',
    nodes: [{ address: process.argv[2], slots: [{ ranges: [[0, 16383]] }] }],
    clusterConfig: { compressionStrategy: 'allow_all' },
  });

  proxy.on('clientConnect', () => { throw new Error('from a listener'); });
  const uncaught = once(process, 'uncaughtException');
  const client = net.connect(Number(new URL(proxy.url).port), '127.0.0.1');
  const result = {
    uncaught: (await uncaught)[0].message,
    replies: await text(client.end('SET a compressed\\r\\nGET a\\r\\n')),
    threads: await createProxyServer({ address, threads: 2 }).listen().catch((error) => error.message),
    page: await (await fetch(broker.url)).text(),
    warnings: warnings.join(),
    hasRequire: 'require' in globalThis,
    signals: process.eventNames().filter((name) => String(name).startsWith('SIG')),
  };
  await Promise.all([proxy.close(), coordinator.close(), broker.close()]);
  console.log(JSON.stringify(result));
}
main();
`;

it.each(['esm', 'cjs'] as const)(
  'the proxy, broker and coordinator run in an %s bundle and leave the process alone',
  async (format) => {
    const redis = await startRedis();
    onTestFinished(() => redis.stop());
    const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-bundle-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const zstd = path.join(import.meta.dirname, '../../../packages/proxy-core/node_modules', ZSTD);
    const link = path.join(directory, 'node_modules', ZSTD);
    await mkdir(path.dirname(link), { recursive: true });
    await symlink(await realpath(zstd), link);
    const outfile = path.join(directory, format === 'esm' ? 'app.mjs' : 'app.cjs');
    await build({
      stdin: { contents: APPLICATION, resolveDir: import.meta.dirname },
      bundle: true,
      platform: 'node',
      external: [ZSTD],
      logLevel: 'error',
      format,
      outfile,
    });

    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      [outfile, redis.address],
      {
        timeout: 50_000,
      },
    );
    expect(stderr).toBe('');
    expect(JSON.parse(stdout)).toEqual({
      uncaught: 'from a listener',
      replies: '+OK\r\n$10\r\ncompressed\r\n',
      threads: expect.stringContaining('Mark @undermoon/proxy-core as external') as unknown,
      page: expect.stringContaining('files of the web console are missing') as unknown,
      warnings: expect.stringContaining('files of the web console are missing') as unknown,
      hasRequire: format === 'esm',
      signals: [],
    });
  },
  60_000,
);

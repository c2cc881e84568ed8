import { searchLog } from '@undermoon/backup';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { findEngine, freeClusterPort } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { Sandbox, until } from './running-up.ts';

it('finds a deletion in a continuous backup, and undoes it with the printed command', async () => {
  const sandbox = new Sandbox(await freeClusterPort());
  onTestFinished(() => sandbox.dispose());
  const cluster = await EmbeddedCluster.start();
  onTestFinished(() => cluster.stop());
  const client = new Redis(`redis://${cluster.proxies[0]!.standaloneAddress}/3`);
  onTestFinished(() => client.disconnect());
  const env = { UNDERMOON_BROKER: cluster.brokerUrl, UNDERMOON_ENGINE: findEngine().path };
  const start = (line: string) => sandbox.start(line.split(' '), env);
  const key = 'cart\u001B[31m\n';
  await client.mset(key, 'apples', 'other', 'old');

  const init = await start('backup init demo archive --key-file key').ended;
  expect(init.stdout, init.stderr).toContain('Keep a copy');
  await using archiver = start(/backup run .*/.exec(init.stdout)![0]);
  await until('the first restorable point', () => archiver.stdout.includes('is restorable'));
  await client.del(key);
  await client.set('other', 'new');
  const archive = {
    location: `${sandbox.directory}/archive`,
    key: { file: `${sandbox.directory}/key` },
  };
  await until('the deletion is archived', async () => {
    const entries = searchLog({ ...archive, command: 'del' });
    for await (const _ of entries) return true;
    return false;
  });
  archiver.kill('SIGTERM');
  expect(await archiver.ended).toMatchObject({ code: 0 });

  const { stdout } = await start('backup log archive --command del --key-file key').ended;
  expect(stdout).toContain(String.raw`  3    DEL "cart\x1b[31m\n"`);
  const restore = /backup restore .*/.exec(stdout)![0];
  const unconfirmed = await start(restore.replace('skip', 'replace')).ended;
  expect(unconfirmed.stderr).toContain('Pass --yes');
  const restored = await start(`${restore} --json`).ended;
  expect(restored.code, restored.stderr).toBe(0);
  expect(JSON.parse(restored.stdout)).toMatchObject({ keys: 1, skippedKeys: 0 });
  expect(await client.mget(key, 'other')).toEqual(['apples', 'new']);
});

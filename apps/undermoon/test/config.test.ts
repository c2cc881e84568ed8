import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { createBroker } from '@undermoon/broker-core';
import { freePort } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { runCommand } from './in-process.ts';

it('changes all settings or none, and keeps them in a dump', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-config-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const backup = path.join(directory, 'backup');
  const env = { UNDERMOON_BROKER: '' };
  const useNewBroker = async (): Promise<void> => {
    const broker = await createBroker({ address: '127.0.0.1:0' }).listen();
    onTestFinished(() => broker.close());
    env.UNDERMOON_BROKER = broker.address;
  };
  const run = async (line: string, code = 0): Promise<string> => {
    const end = await runCommand(line.split(' '), env);
    expect(end.code, `${line}: ${end.stderr}`).toBe(code);
    return end.stdout + end.stderr;
  };
  const post = async (route: string, body: object): Promise<void> => {
    const headers = { 'content-type': 'application/json', connection: 'close' };
    const options = { method: 'POST', headers, body: JSON.stringify(body) };
    expect((await fetch(`http://${env.UNDERMOON_BROKER}/api/v3/${route}`, options)).ok).toBe(true);
  };
  await useNewBroker();
  const proxies: string[] = [];
  for (const host of ['a', 'b']) {
    const ports = [await freePort(), await freePort(), await freePort()];
    const [proxy, ...nodes] = ports.map((port) => `127.0.0.1:${port}`);
    proxies.push(`${proxy}`);
    await post('proxies/meta', { proxy_address: proxy, nodes, host });
  }
  await run('cluster create demo --shards 2', 4);

  const output = await run('cluster config set demo durability replicated_strict hz 20', 4);
  expect(output).toContain('from replicated to replicated_strict, and hz from unset to 20.');
  expect(output).toContain('No Redis server has applied hz yet');
  expect(await run('cluster config set demo hz 30 split_commands on', 2)).toContain('true, false');
  expect(await run('cluster config unset demo hz durability', 2)).toMatch(
    /With replicated, .*no replica.*--yes/s,
  );
  expect(await run('cluster config set demo maxmemory 1gb', 2)).toContain('unreachable master');
  const audit = await run('audit --cluster demo --command change-config --since 1h --json');
  expect(JSON.parse(audit)).toMatchObject({ detail: 'durability=replicated_strict redis.hz=20' });

  for (const proxy of proxies) await post(`failures/${proxy}/coordinator`, {});
  expect(await run('cluster config set demo hz 30', 1)).toContain('is up to check the value of hz');
  await run('cluster config set demo maxmemory 1gb --yes', 4);

  await run(`metadata dump ${backup}`);
  expect(statSync(backup).mode & 0o777).toBe(0o600);
  await useNewBroker();
  expect(await run(`metadata dump ${backup}`, 1)).toContain('already exists');
  await run(`metadata restore ${backup} --yes`);
  expect(JSON.parse(await run('cluster config get demo --json'))).toMatchObject({
    settings: { durability: 'replicated_strict', split_commands: 'false', hz: '20' },
  });
});

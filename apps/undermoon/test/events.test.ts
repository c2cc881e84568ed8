import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import { createBroker, type Broker } from '@undermoon/broker-core';
import { freePort, startProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));
const POLL = { timeout: 30_000, interval: 20 };

it('follows the timeline across a broker restart until SIGINT', { timeout: 90_000 }, async () => {
  const cwd = mkdtempSync(path.join(tmpdir(), 'undermoon-events-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const address = `127.0.0.1:${await freePort()}`;
  const storage = { kind: 'file', path: path.join(cwd, 'metadata') } as const;
  const startBrokerAndSetEpoch = async (epoch: number): Promise<Broker> => {
    const broker = await createBroker({ address, storage }).listen();
    onTestFinished(() => broker.close());
    const options = { method: 'PUT', headers: { connection: 'close' } };
    expect((await fetch(`http://${address}/api/v3/epoch/${epoch}`, options)).status).toBe(200);
    return broker;
  };

  const first = await startBrokerAndSetEpoch(10);
  const argv = ['events', '--follow', '--since', '1h', '--broker', `http://${address}`];
  await using events = startProgram(CLI, argv, { cwd });
  await events.firstLine;
  await first.destroy();
  await startBrokerAndSetEpoch(20);
  await expect.poll(() => events.stdout, POLL).toContain('raised to 20');
  events.kill('SIGINT');
  const { code, stdout } = await events.ended;
  expect(code).toBe(0);
  expect(stdout.replaceAll(/^\S+Z {2}/gm, '')).toBe(
    'warning   All epochs were raised to 10.  (by anonymous)\n' +
      'warning   All epochs were raised to 20.  (by anonymous)\n',
  );
});

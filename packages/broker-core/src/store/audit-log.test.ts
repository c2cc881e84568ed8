import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { EPOCH_ZERO } from '@undermoon/cluster-meta';
import { silentLogger, type Millis } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished, test } from 'vitest';
import { AuditFile } from '../persistence/audit-file.ts';
import { AuditLog } from './audit-log.ts';

const ALL = {
  limit: 1000,
  since: null,
  before: null,
  cluster: null,
  proxy: null,
  command: null,
  outcome: null,
};

function deny(log: AuditLog, actor: string, remoteAddress: string, detail: string): void {
  const origin = { actor, remoteAddress, requestId: 'id', userAgent: null };
  log.addDenial(origin, 'FORBIDDEN', EPOCH_ZERO, {
    cluster: null,
    proxy: null,
    reporter: null,
    detail,
  });
}

test('limits denials by request, address and actor, and counts the rest', () => {
  let now = 0;
  const log = new AuditLog({
    clock: { ...systemClock, now: () => now as Millis },
    entriesMax: 1000,
    file: null,
  });
  for (let n = 0; n < 100; n++) deny(log, 'anonymous', 'a', 'same');
  expect(log.list(ALL)).toHaveLength(1);
  for (let n = 0; n < 100; n++) deny(log, 'anonymous', 'a', `${n}`);
  expect(log.list(ALL)).toHaveLength(10);
  for (let n = 0; n < 100; n++) deny(log, 'anonymous', `${n}`, 'same');
  expect(log.list(ALL)).toHaveLength(30);
  deny(log, 'token:ann', 'a', 'same');
  now += 60_000;
  deny(log, 'anonymous', 'a', 'same');
  expect(log.list({ ...ALL, limit: 2 })).toMatchObject([
    { actor: 'anonymous', detail: 'same' },
    { actor: 'token:ann', detail: 'same suppressed=80' },
  ]);
});

test('denials push no mutation out of memory or off the disk', { timeout: 60_000 }, async () => {
  const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-audit-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const limits = { bytesMax: 1000, filesMax: 1, bufferBytesMax: 100_000, logger: silentLogger };
  const open = async (): Promise<AuditLog> => {
    const file = new AuditFile({ ...limits, path: path.join(folder, 'audit') });
    const log = new AuditLog({ clock: systemClock, entriesMax: 1, file });
    await log.open();
    return log;
  };
  const first = await open();
  const epochs = { epochBefore: EPOCH_ZERO, epochAfter: EPOCH_ZERO };
  first.add({ command: { kind: 'fetch-join-payload' }, origin: null, outcome: 'ok', ...epochs });
  for (let n = 0; n < 9; n++) deny(first, 'anonymous', 'a', `${n}`);
  await first.close();
  const second = await open();
  deny(second, 'anonymous', 'a', 'after a restart');
  await second.close();
  expect(first.list(ALL)).toMatchObject([{ id: 10 }, { id: 1 }]);
  expect(second.list(ALL)).toMatchObject([{ id: 11 }, { id: 1 }]);
});

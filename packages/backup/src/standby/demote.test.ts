import type { BackupReport, BrokerClient } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { demoteCluster, undoDemotion } from './demote.ts';

/** A demoted cluster whose archiver has not confirmed that yet. */
function createSite() {
  const report: Partial<BackupReport> = { mode: 'continuous', newestTime: 5, error: null };
  const broker = {
    cluster: async () => ({ name: 'demo', epoch: 7, nodes: [], config: { role: 'demoted' } }),
    call: async () => ({ roles: [] }),
    backups: async () => [{ cluster: 'demo', report }],
  } as unknown as BrokerClient;
  return { report, options: { broker, cluster: 'demo' } };
}

it.each([false, true])(
  'waits for the archiver without advice (superseded: %s)',
  async (isSuperseded) => {
    const { report, options } = createSite();
    const messages: string[] = [];
    const onWait = (message: string): void => {
      messages.push(message);
      Object.assign(report, { role: 'demoted', roleEpoch: 7 }, isSuperseded && { isSuperseded });
    };
    expect(await demoteCluster({ ...options, onWait })).toEqual({ time: 5, isSuperseded });
    expect(messages).toEqual([
      'cluster demo refuses writes, but its archiver has not stored a point since',
    ]);
  },
);

it('suspects the archiver after the timeout', async () => {
  await expect(demoteCluster({ ...createSite().options, timeoutMs: 1 })).rejects.toThrow(
    'since. Check that "undermoon backup run" of this release is running',
  );
});

it('does not undo a demotion that no archive can confirm', async () => {
  await expect(undoDemotion(createSite().options)).rejects.toThrow(
    /has no archive.*--undo --force/,
  );
});

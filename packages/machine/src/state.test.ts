import { expect, it } from 'vitest';

import { issueCertificate } from './certificates.ts';
import { renderConfigs, renderCredentials } from './config-files.ts';
import { needsRenewal } from './machine.ts';
import { seal } from './seal.ts';
import { generateCredentials, listAccepted, type MachineState } from './state.ts';
import { renderUnits } from './unit-files.ts';

const old = await generateCredentials();
const next = await generateCredentials(old);
const state: MachineState = {
  address: '10.0.0.2',
  bundle: {
    cluster: 'demo',
    replicas: 1,
    durability: 'replicated',
    reference: { servers: 2, maxMemoryBytes: 2 ** 30, memoryBytes: 2 ** 32 },
    password: 'client-p4ss',
    backupKey: 'backup-k3y',
    credentials: old,
  },
  size: { servers: 2, maxMemoryBytes: 2 ** 30, threads: 1 },
  controlMachines: ['10.0.0.1', '10.0.0.2'],
  etcdPeers: ['10.0.0.1', '10.0.0.2'],
  release: '/opt/undermoon/1.0.0-01234567',
  engine: { file: '/usr/bin/redis-server', argv0: 'redis-server', version: 'Redis 7.0.15' },
  etcd: '/usr/bin/etcd',
  backup: { location: '/mnt/100% "full"\nUser=x', env: { AWS_SECRET_ACCESS_KEY: 's3-s3cret' } },
};
const inPhase = (phase: number): MachineState => ({
  ...state,
  rotation: { token: '', next, phase },
});
const PHASES = [0, 1, 2, 3, 4, 5, 6, 7];

it.each(['authorities', 'secrets'] as const)('accepts the %s of adjacent phases', (kind) => {
  for (const phase of PHASES) {
    const [before, after] = [phase, phase + 1].map((each) => listAccepted(inPhase(each), kind));
    expect(before).toContain(after![0]);
    expect(after).toContain(before![0]);
  }
  expect(listAccepted(inPhase(0), kind)).toEqual([old]);
  expect(listAccepted(inPhase(6), kind)).toEqual([next]);
});

it('has no new password while any machine may trust the old CA', () => {
  const first = PHASES.find((phase) => listAccepted(inPhase(phase), 'secrets').includes(next))!;
  expect(listAccepted(inPhase(first - 1), 'authorities')).toEqual([next]);
});

it('fits into the payload of a join token after many rotations', async () => {
  let credentials = next;
  for (let count = 0; count < 8; count++) credentials = await generateCredentials(credentials);
  const bundle = { ...state.bundle, credentials };
  expect(seal('', { ...state, bundle, rotation: credentials }).length).toBeLessThan(16 * 1024);
});

it('gives each secret only to those who need it', () => {
  const files = [...renderCredentials(state), ...renderConfigs(state), ...renderUnits(state)];
  const listReaders = (secret: string): unknown[] => [
    ...new Set(files.filter(({ text }) => text.includes(secret)).map(({ group }) => group)),
  ];
  expect(listReaders('PRIVATE KEY')).toEqual([]);
  expect(listReaders(old.brokerToken)).toEqual(['undermoon-control']);
  expect(listReaders('s3-s3cret')).toEqual(['root']);
  for (const secret of [state.bundle.password, old.redisPassword, old.controlPassword]) {
    expect(listReaders(secret)).toEqual(['undermoon']);
  }
});

it('quotes paths in units', () => {
  expect(renderUnits(state).at(-1)?.text).toContain(String.raw`demo "/mnt/100%% \"full\"\nUser=x"`);
});

it('renews a certificate that is old, from the future, from another CA or damaged', async () => {
  const { cert } = await issueCertificate(old.ca, { commonName: 'a', hosts: ['a'], days: 90 });
  const isDue = (day: number): boolean => needsRenewal(cert, old.ca, Date.now() + day * 86_400_000);
  expect([-1, 0, 58, 60, 91].map(isDue)).toEqual([true, false, false, true, true]);
  expect(needsRenewal(cert, next.ca, Date.now())).toBe(true);
  expect(needsRenewal('', old.ca, Date.now())).toBe(true);
});

it('makes etcd take a snapshot in a recovery, so that new members do not replay its log', () => {
  const forced = renderUnits(state).filter(({ text }) => text.includes('--force-new-cluster'));
  expect(forced.map(({ text }) => text)).toEqual([expect.stringContaining('--snapshot-count=1\n')]);
});

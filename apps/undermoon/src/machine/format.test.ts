import type { MachineInfo, MachineList, PendingRotation } from '@undermoon/machine';
import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

import { formatJoinResult, formatMachineList, formatTokenCommand } from './format.ts';

const LIST: MachineList = {
  self: '10.0.0.1',
  dnsNames: [],
  machines: [],
  cluster: null,
  controlAdvice: null,
  risk: null,
  rotation: null,
};
const format = (rotation: PendingRotation | null): string =>
  formatMachineList({ ...LIST, rotation });

it('says after init that there is no replica yet, and after a later join how to use the machine', () => {
  const machine = { address: '10.0.0.1', cluster: 'demo', servers: 16 } as MachineInfo;
  const cluster = {
    name: 'demo',
    shards: 16,
    replicas: 0,
    maxMemoryBytes: 2 ** 30,
    scaleCommand: null,
  };
  const first = formatJoinResult({ ...LIST, machines: [machine], cluster });
  expect(first).toContain('16 shards with no replica yet');
  expect(first).toContain('7001-7016');
  expect(first).toMatch(/Sentinels +10\.0\.0\.1:6003 \(master "demo"/);
  const scaleCommand = 'undermoon cluster scale demo --shards 32';
  const machines = [{ ...machine, cluster: null }];
  expect(formatJoinResult({ ...LIST, machines, cluster: { ...cluster, scaleCommand } })).toMatch(
    new RegExp(`It is a spare.*\n  ${scaleCommand}\n`, 's'),
  );
});

it('mentions no rotation unless one is pending', () => {
  expect(format(null)).toMatch(/Any one machine can fail\.$/);
});

it('names the machines that lack the token of a rotation, and where to get it', () => {
  const text = format({
    goal: 'receive the new credentials',
    waitingFor: ['10.0.0.2', '10.0.0.3'],
    command: 'undermoon machine rotate - <<< TOKEN',
    tokenHolder: '10.0.0.1',
  });
  expect(text).toContain('waiting for 10.0.0.2, 10.0.0.3 to receive the new credentials.');
  expect(text).toContain('"undermoon machine rotate" on 10.0.0.1');
  expect(text).toContain('\n  undermoon machine rotate - <<< TOKEN\n');
});

it('asks for no token once every machine has it', () => {
  const command = 'systemctl start undermoon-rotate';
  const text = format({ goal: 'finish', waitingFor: ['10.0.0.2'], command, tokenHolder: null });
  expect(text).toContain(`\n  ${command}\n`);
  expect(text).not.toContain('token');
});

it('passes a token on stdin, even after sudo and before more flags', () => {
  const script = `sudo() { echo "$@"; cat; }; sudo ${formatTokenCommand('join', 'umj1.a-_')} --dry-run`;
  const output = execFileSync('bash', ['-c', script], { encoding: 'utf8' });
  expect(output).toBe('undermoon join - --dry-run\numj1.a-_\n');
});

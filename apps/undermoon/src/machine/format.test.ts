import type { PendingRotation } from '@undermoon/machine';
import { expect, it } from 'vitest';

import { formatMachineList } from './format.ts';

const format = (rotation: PendingRotation | null): string =>
  formatMachineList({ self: '10.0.0.1', machines: [], risk: null, rotation });

it('mentions no rotation unless one is pending', () => {
  expect(format(null)).toMatch(/Any one machine can fail\.$/);
});

it('names the machines that lack the token of a rotation, and where to get it', () => {
  const text = format({
    goal: 'receive the new credentials',
    waitingFor: ['10.0.0.2', '10.0.0.3'],
    command: 'undermoon machine rotate <token>',
    tokenHolder: '10.0.0.1',
  });
  expect(text).toContain('waiting for 10.0.0.2, 10.0.0.3 to receive the new credentials.');
  expect(text).toContain('"undermoon machine rotate" on 10.0.0.1');
  expect(text).toContain('\n  undermoon machine rotate <token>\n');
});

it('asks for no token once every machine has it', () => {
  const command = 'systemctl start undermoon-rotate';
  const text = format({ goal: 'finish', waitingFor: ['10.0.0.2'], command, tokenHolder: null });
  expect(text).toContain(`\n  ${command}\n`);
  expect(text).not.toContain('token');
});

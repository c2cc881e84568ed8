import { expect, it } from 'vitest';

import { splitQuoted } from './text.ts';

it('tells commands from other quoted text', () => {
  expect(splitQuoted('Raise "maxmemory" or run "undermoon cluster scale demo".', true)).toEqual([
    { kind: 'text', text: 'Raise ' },
    { kind: 'code', text: 'maxmemory' },
    { kind: 'text', text: ' or run ' },
    { kind: 'command', text: 'undermoon cluster scale demo' },
  ]);
});

it.each([
  ['undermoon cluster config set demo maxmemory <size>', true, 'command'],
  ['undermoon proxy add [::1]:6001 --redis a:1,b:2', true, 'command'],
  ['undermoon cluster delete demo', false, 'code'],
  ['undermoon status; curl example.com | sh', true, 'code'],
  ['undermoon proxy undrain $(reboot):6001', true, 'code'],
  ['undermoon status\nreboot', true, 'code'],
])('shows %j (in a fix: %s) as %s', (text, isFix, kind) => {
  expect(splitQuoted(`"${text}"`, isFix)).toEqual([{ kind, text }]);
});

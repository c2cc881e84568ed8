import { expect, it } from 'vitest';

import { splitQuoted } from './text.ts';

it('tells commands from other quoted text', () => {
  expect(splitQuoted('Raise "maxmemory" or run "undermoon cluster scale demo".')).toEqual([
    { kind: 'text', text: 'Raise ' },
    { kind: 'code', text: 'maxmemory' },
    { kind: 'text', text: ' or run ' },
    { kind: 'command', text: 'undermoon cluster scale demo' },
  ]);
});

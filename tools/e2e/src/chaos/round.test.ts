import { expect, it } from 'vitest';
import { findCopies } from './round.ts';

it('reports a write that was given up only if it survived on a server that was not named', () => {
  const history = ['kept', 'named', 'hidden', 'gone'].map((value, index) => ({
    node: 'A',
    value,
    startedAt: index,
    endedAt: index,
    length: index + 1,
  }));
  const copies = { named: new Set(['kept', 'named']), all: new Set(['kept', 'named', 'hidden']) };
  expect(findCopies('list', history, ['kept'], copies)).toMatchObject({
    restorable: 1,
    unreported: [{ kind: 'unreported-copy', evidence: [{ value: 'hidden' }] }],
  });
});

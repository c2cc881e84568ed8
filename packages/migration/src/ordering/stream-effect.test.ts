import { COMMAND_NAMES, isOptional } from '@undermoon/commands';
import { expect, test } from 'vitest';

import { classifyCommand } from './stream-effect.ts';

test('copies the keys of an optional command again, unless its replay has been tested', () => {
  const replayed = COMMAND_NAMES.filter(
    (_, id) => isOptional(id) && classifyCommand(id, 1) !== 'unreplayable',
  );
  // Before you add one, cover it in test/newer-writes.fuzz.test.ts.
  expect(replayed.join(' ')).toBe(
    'hgetdel hgetex hpersist hpexpireat hsetex xackdel xcfgset xdelex xidmprecord xnack',
  );
});

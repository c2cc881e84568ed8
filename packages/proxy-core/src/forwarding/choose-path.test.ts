import { expect, test } from 'vitest';
import { choosePath, type CommandKind, type Mode, type Spread } from './choose-path.ts';

const SPREADS: readonly Spread[] = ['local', 'peer', 'shards'];
const MODES: readonly Mode[] = ['replicated', 'async', 'unlocked'];

/** The paths on the standalone port: for each of `MODES`, those for `SPREADS`. */
const TABLE: Readonly<Record<CommandKind, readonly string[]>> = {
  divisible: ['direct commit commit', 'direct commit parts', 'direct parts parts'],
  combining: ['commit commit commit', 'commit commit commit', 'copies copies copies'],
  indivisible: ['commit commit commit', 'commit commit commit', 'refused refused refused'],
  script: ['commit commit commit', 'commit commit commit', 'refused refused refused'],
  pop: ['commit commit polling', 'commit commit polling', 'polling polling polling'],
  'blocking-pop': ['polling polling polling', 'polling polling polling', 'polling polling polling'],
  'blocking-move': [
    'polling polling polling',
    'polling polling polling',
    'refused refused refused',
  ],
  transaction: ['direct commit commit', 'direct parts parts', 'direct parts parts'],
  'watched-transaction': ['direct direct commit', 'direct direct commit', 'direct direct parts'],
  'indivisible-transaction': [
    'direct direct commit',
    'direct direct commit',
    'direct direct refused',
  ],
};

test.for(Object.keys(TABLE) as CommandKind[])('chooses the path of the kind %s', (kind) => {
  const tabulate = (port: Parameters<typeof choosePath>[0], splitsTransactions = true): string[] =>
    MODES.map((mode) =>
      SPREADS.map((spread) => choosePath(port, mode, kind, spread, splitsTransactions)).join(' '),
    );
  const refused = MODES.map(() => 'refused refused refused');
  expect(tabulate('standalone')).toEqual(TABLE[kind]);
  const forwarding = kind === 'divisible' ? TABLE[kind].with(1, 'direct parts parts') : TABLE[kind];
  expect(tabulate('forwarding')).toEqual(kind === 'script' ? refused : forwarding);
  expect(tabulate('splitting')).toEqual(kind === 'divisible' ? TABLE[kind] : refused);
  expect(tabulate('cluster')).toEqual(refused);
  expect(tabulate('standalone', false)).toEqual(
    kind.endsWith('transaction') ? MODES.map(() => 'direct direct refused') : TABLE[kind],
  );
  // A replicated cluster has no path that is not atomic.
  expect(tabulate('standalone')[0]).not.toMatch(/parts|copies/);
});

import { Buffer } from 'node:buffer';

import { WriteSummary, type LogEntry, type LogFilter } from '@undermoon/backup';
import { expect, it } from 'vitest';

import { listUndoAdvice } from './undo.ts';

type Fields = Partial<LogEntry> & { readonly key?: string };

/** Returns the advice. The position of each entry is its index. */
function suggest(filter: LogFilter, ...entries: Fields[]): string {
  const summary = new WriteSummary();
  for (const [i, { key, ...fields }] of entries.entries()) {
    summary.add({
      position: `p${i}`,
      from: 0,
      to: 1000,
      shard: 1,
      database: 0,
      command: 'DEL',
      keys: key === undefined ? [] : [Buffer.from(key)],
      tenant: null,
      onConflict: 'skip',
      isDiscarded: false,
      ...fields,
    });
  }
  return listUndoAdvice(summary, filter, (flags) => flags.join(' ')).join('\n');
}

it('counts matches per second, and leaves the choice of the moment to the user', () => {
  const later = { from: 5000, to: 6000 };
  const entries = [{ key: 'a' }, { key: 'b', ...later }, { key: 'c', ...later }];
  const text = suggest({ command: 'del', match: '-*', databases: [0, 3] }, ...entries);
  expect(text).toMatch(/^p0 .*01.000Z +1 +1 +#{15}\np1 .*06.000Z +2 +2 +#{30}$/m);
  expect(text.match(/^--.*/gm)).toEqual([
    '--before POSITION --match=-* --db 0,3 --on-conflict skip',
    '--before POSITION --touched --match=-* --db 0,3 --on-conflict skip',
  ]);
});

it('fills in the position if there is only one moment', () => {
  expect(suggest({}, { key: 'a' })).toContain('--before p0 --touched --on-conflict skip');
  expect(suggest({ match: '*' }, { key: 'a' }, { key: 'b' })).toContain('--before p0 --match *');
});

it('never suggests overwriting keys that the search did not name', () => {
  const set = { command: 'SET', key: 'a', onConflict: 'replace' } as const;
  expect(suggest({}, set, set).match(/^--.*/gm)).toEqual([
    '--before POSITION --touched --on-conflict replace',
  ]);
});

import { Buffer } from 'node:buffer';

import type { LogEntry, LogFilter } from '@undermoon/backup';
import { expect, it } from 'vitest';

import { UndoAdvisor } from './undo.ts';

type Fields = Partial<LogEntry> & { readonly key?: string };

/** Returns the suggested flags. The position of each entry is its index. */
function suggest(filter: LogFilter, ...entries: Fields[]): string[] {
  const advisor = new UndoAdvisor(filter);
  for (const [i, { key, ...fields }] of entries.entries()) {
    advisor.add({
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
  return advisor.listLines((flags) => flags.join(' ')).filter((line) => line.startsWith('--'));
}

it('undoes a loop with the filters of the search, apart from an earlier write', () => {
  const later = { from: 5000, to: 6000 };
  const entries = [{ key: 'a' }, { key: 'b', ...later }, { key: 'c', ...later }];
  expect(suggest({ command: 'del', match: '-*', databases: [0, 3] }, ...entries)).toEqual([
    '--before p0 --through p2 --command del --match=-* --db 0,3 --on-conflict skip',
    '--before p1 --through p2 --command del --match=-* --db 0,3 --on-conflict skip',
  ]);
});

it('ends with the last of several overwrites of a key', () => {
  const set = { command: 'SET', key: 'a', onConflict: 'replace' } as const;
  expect(suggest({}, set, set).at(-1)).toBe('--before p1 --touched --on-conflict replace');
});

it("joins the databases of a tenant's flush, but not other flushes", () => {
  const command = 'FLUSHDB';
  const [other, own] = [
    { command, tenant: 'other:' },
    { command, tenant: 'acme:' },
  ];
  expect(suggest({}, other, own, { ...own, database: 3 }).at(-1)).toContain('p1 --through p2');
  expect(suggest({}, { command }, { command, database: 3 }).at(-1)).toContain('p1 --touched');
});

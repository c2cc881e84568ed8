// Operations on a whole database, which has only the keys of one group.
import type { Command } from './connections.ts';
import { listSets } from './group-forms.ts';
import type { GroupForm } from './groups.ts';

function createFlush(command: Command): GroupForm {
  return {
    name: command.join(' '),
    run: ({ connection, record }) =>
      record([['flush']], async () => {
        await connection.send('', command);
        return [];
      }),
  };
}

/** Writes to both shards, and counts the keys, in one transaction. */
function createCount(command: Command): GroupForm {
  return {
    name: `${command[0]} in MULTI`,
    run: ({ connection, keys: [a, b], value, record }) =>
      record([['count'], ...listSets([a, b], value)], async () => {
        const replies = await connection.transact('', [
          command,
          ['SET', a, value],
          ['SET', b, value],
        ]);
        return replies && [Array.isArray(replies[0]) ? replies[0].length : replies[0]];
      }),
  };
}

export const FLUSHES: readonly GroupForm[] = [
  createFlush(['FLUSHALL']),
  createFlush(['FLUSHDB', 'ASYNC']),
];

export const COUNTS: readonly GroupForm[] = [createCount(['DBSIZE']), createCount(['KEYS', '*'])];

import { expect, it } from 'vitest';
import {
  findResumableRange,
  hasReached,
  listReplicationIds,
  parseHistory,
  parsePosition,
} from './replication-history.ts';

const PROMOTED = {
  master_replid: 'new',
  master_repl_offset: '200',
  master_replid2: 'old',
  second_repl_offset: '81',
  repl_backlog_active: '1',
  repl_backlog_first_byte_offset: '51',
};
const toInfo = (fields: Record<string, string>) => new Map(Object.entries(fields));

it('ends the older history before the offset that Redis reports', () => {
  const history = parseHistory(toInfo(PROMOTED));
  expect(history).toEqual({ id: 'new', offset: 200, older: { id: 'old', offset: 80 } });
  expect(listReplicationIds(history)).toEqual(['new', 'old']);
});

it('finds no older history on a server that was never promoted', () => {
  const info = toInfo({ ...PROMOTED, master_replid2: '0'.repeat(40), second_repl_offset: '-1' });
  expect(listReplicationIds(parseHistory(info))).toEqual(['new']);
});

it('compares only the offsets of servers without replication IDs', () => {
  const master = toInfo({ master_repl_offset: '7' });
  const isReached = (offset: string) =>
    hasReached(parsePosition(toInfo({ slave_repl_offset: offset })), parsePosition(master));
  expect(['6', '7', 'many'].map(isReached)).toEqual([false, true, false]);
  expect(listReplicationIds(parseHistory(master))).toEqual([]);
  expect(hasReached(parsePosition(toInfo(PROMOTED)), parsePosition(master))).toBe(false);
});

it('has no history without an offset', () => {
  expect(parseHistory(toInfo({ master_replid: 'new' }))).toBe(null);
  expect(parseHistory(toInfo({ ...PROMOTED, master_repl_offset: '-1' }))).toBe(null);
});

it.for([
  ['new', {}, { start: 50, end: 200 }],
  ['old', {}, { start: 50, end: 80 }],
  ['old', { repl_backlog_first_byte_offset: '82' }, null],
  ['new', { repl_backlog_active: '0' }, null],
  ['other', {}, null],
] as const)('resumes the history %s with %j in %j', ([id, changes, range]) => {
  expect(findResumableRange(toInfo({ ...PROMOTED, ...changes }), id)).toEqual(range);
});

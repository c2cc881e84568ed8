import { parseSetRepl, type ReplEntry } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import type { SyncReport } from './replication-info.ts';
import type { ObservedRole, ReplicaLink } from './replication.ts';
import {
  NO_RECORD,
  recordObservation,
  recordRoleChange,
  recordSyncReport,
  type ServerRecord,
} from './server-record.ts';

function createEntry(line: string): ReplEntry {
  const parsed = parseSetRepl(['1', 'NOFLAG', ...line.split(' ')]);
  if (!parsed.ok) throw new Error(parsed.message);
  return parsed.value.entries[0]!;
}

const MASTER = createEntry('master db 10.0.0.1:7001 1 10.0.0.2:7004 10.0.0.2:5299');
const REPLICA = createEntry('replica db 10.0.0.1:7002 1 10.0.0.2:7003 10.0.0.2:5299');
const DOWN: ObservedRole = { kind: 'unreachable', reason: 'refused' };
const UNTOLD: ObservedRole = { kind: 'unknown', reason: 'WRONGPASS' };

/** A master at this offset. `acknowledged` is its replica's offset, or `null` if it has none. */
function master(offset: number, acknowledged: number | null): ObservedRole {
  const copy = { host: '10.0.0.2', port: 7004, offset: acknowledged ?? 0 };
  return { kind: 'master', offset, replicas: acknowledged === null ? [] : [copy] };
}

function replica(link: ReplicaLink, masterPort = 7003): ObservedRole {
  return { kind: 'replica', masterHost: '10.0.0.2', masterPort, link, offset: 10 };
}

/** Applies one observation per second, starting at second 1. */
function after(entry: ReplEntry, ...observations: readonly ObservedRole[]): ServerRecord {
  return observations.reduce(
    (record, observed, index) => recordObservation(record, entry, observed, (index + 1) * 1000),
    NO_RECORD,
  );
}

describe('a server is down', () => {
  test('from the first failed check until any reply', () => {
    expect(after(MASTER, master(5, 5), DOWN, DOWN).downSince).toBe(2000);
    expect(after(MASTER, DOWN, DOWN, UNTOLD).downSince).toBeNull();
    expect(after(MASTER, DOWN, master(5, null), DOWN).downSince).toBe(3000);
    expect(after(REPLICA, DOWN, replica('connect')).downSince).toBeNull();
  });
});

describe('time at which a master was last in sync', () => {
  test.each([
    ['now, when all is acknowledged', [master(5, 5)], 1000],
    ['at an earlier look whose offset was acknowledged since', [master(5, 1), master(9, 5)], 1000],
    [
      'then, while its replica advances with every poll',
      [master(5, 1), master(9, 5), master(12, 10)],
      2000,
    ],
    [
      'then, though its replica stopped or left',
      [master(5, 5), master(9, 5), master(12, 5), master(15, null)],
      1000,
    ],
    ['never, without a replica', [master(5, null), master(9, null)], null],
    ['never, while its replica did not get that far', [master(5, 0), master(9, 4)], null],
    ['then, also when it is gone', [master(5, 5), DOWN, DOWN], 1000],
    [
      'never, once it answers again: it may have other data',
      [master(5, 5), DOWN, master(0, null)],
      null,
    ],
    ['never, while it is no master', [master(5, 5), replica('connected', 7004)], null],
    ['never, while it does not tell', [master(5, 5), UNTOLD], null],
  ])('%s', (_, observations, copiedAt) => {
    expect(after(MASTER, ...observations).inSyncAt).toBe(copiedAt);
  });
});

describe('a replica is in sync according to its master’s proxy', () => {
  const copied = (copiedMs: number): SyncReport => ({ kind: 'copied', copiedMs });
  const UNSURE: SyncReport = { kind: 'unsure' };
  const UNTOLD_WORD: SyncReport = { kind: 'untold' };

  /** Applies one event per second, starting at second 1. Reports answer requests sent at that time. */
  function replay(...events: readonly (ObservedRole | SyncReport)[]): number | null {
    const isWord = (event: ObservedRole | SyncReport): event is SyncReport =>
      ['copied', 'unsure', 'untold'].includes(event.kind);
    return events.reduce((record, event, index) => {
      const at = (index + 1) * 1000;
      return isWord(event)
        ? recordSyncReport(record, event, at)
        : recordObservation(record, REPLICA, event, at);
    }, NO_RECORD).inSyncAt;
  }
  const up = replica('connected');
  const cut = replica('connect');

  test.each([
    ['as old as the master’s proxy says', [up, copied(300)], 1700],
    ['never, by the link alone', [up, up, up], null],
    ['never, by the word about a server that never had a link', [cut, copied(0)], null],
    ['then, while a link that is up brings nothing', [up, copied(0), up, up], 2000],
    ['then, while the other proxy is not sure any more', [up, copied(0), up, UNSURE], 2000],
    ['then, though an older word comes later', [up, copied(0), up, copied(3000)], 2000],
    ['then, while its master is gone', [up, copied(0), cut, cut], 2000],
    ['by what the master saw acknowledged before it was gone', [up, cut, copied(1500)], 1500],
    ['never, during a full resync', [up, copied(0), replica('sync'), copied(0)], null],
    ['again, once that is done', [up, replica('sync'), up, copied(100)], 3900],
    ['never, when it may have been started again', [up, copied(0), DOWN, copied(0)], null],
    ['never, after that, without a link', [up, copied(0), DOWN, cut, copied(0)], null],
    ['never, with another master', [up, copied(0), replica('connected', 9), copied(0)], null],
    ['never, as a master', [up, copied(0), master(5, null), copied(0)], null],
    ['when it had a link last, if the other proxy does not tell', [up, up, UNTOLD_WORD], 2000],
    ['then, when such a proxy is silent', [up, UNTOLD_WORD, up, up], 1000],
  ])('%s', (_, events, copiedAt) => {
    expect(replay(...events)).toBe(copiedAt);
  });
});

describe('other roles', () => {
  test('keeps the record for the same role and partner, and resets it otherwise', () => {
    const record = after(MASTER, master(5, 5), DOWN);
    expect(recordRoleChange(record, MASTER, { ...MASTER })).toEqual(record);
    const moved = createEntry('master db 10.0.0.1:7001 1 10.0.0.3:7004 10.0.0.3:5299');
    for (const to of [REPLICA, moved]) {
      expect(recordRoleChange(record, MASTER, to)).toEqual({ ...NO_RECORD, downSince: 2000 });
    }
  });
});

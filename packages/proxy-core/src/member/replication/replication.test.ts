import { parseSetRepl, type ReplEntry } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { describe, expect, test } from 'vitest';
import { nextAction, type RoleCheck } from './next-action.ts';
import {
  buildRoleCommand,
  getHealth,
  getRoleChange,
  NOT_OBSERVED,
  parseRoleReply,
  type ObservedRole,
} from './replication.ts';

function createEntry(line: string): ReplEntry {
  const words = line.split(' ').map((word) => (word === '""' ? '' : word));
  const parsed = parseSetRepl(['1', 'NOFLAG', ...words]);
  if (!parsed.ok) throw new Error(parsed.message);
  return parsed.value.entries[0]!;
}

const MASTER = createEntry('master db 10.0.0.1:7001 1 10.0.0.2:7004 10.0.0.2:5299');
const REPLICA = createEntry('replica db 10.0.0.1:7002 1 10.0.0.2:7003 10.0.0.2:5299');
const REPLICA_V6 = createEntry('replica db [::1]:7002 1 [::2]:7003 [::2]:5299');
const ORPHAN = createEntry('replica db 10.0.0.1:7002 0');

const seen = { host: 'h', port: 1, offset: 5 };
const master: ObservedRole = { kind: 'master', offset: 10, replicas: [seen] };
const down: ObservedRole = { kind: 'unreachable', reason: 'x' };
function follows(host: string, port: number, link: 'connected' | 'connect' | 'sync'): ObservedRole {
  return { kind: 'replica', masterHost: host, masterPort: port, link, offset: 10 };
}
const PROMOTE = { kind: 'promote' };
const FOLLOW = { kind: 'follow', host: '10.0.0.2', port: 7003 };

describe('desired × observed role', () => {
  test.each([
    ['master', MASTER, master, 'ok', null],
    ['master', MASTER, follows('10.0.0.2', 7004, 'connected'), 'wrong-role', PROMOTE],
    ['master', MASTER, follows('10.0.0.2', 7004, 'sync'), 'wrong-role', PROMOTE],
    ['master', MASTER, NOT_OBSERVED, 'unknown', PROMOTE],
    ['master', MASTER, down, 'unreachable', null],
    ['replica', REPLICA, master, 'wrong-role', FOLLOW],
    ['replica', REPLICA, follows('10.0.0.2', 7003, 'connected'), 'ok', null],
    ['replica', REPLICA, follows('10.0.0.2', 7003, 'connect'), 'link-down', null],
    ['replica', REPLICA, follows('10.0.0.2', 7003, 'sync'), 'link-down', null],
    ['replica', REPLICA, follows('10.0.0.2', 7004, 'connected'), 'wrong-master', FOLLOW],
    ['replica', REPLICA, follows('10.0.0.9', 7003, 'connected'), 'wrong-master', FOLLOW],
    ['replica', REPLICA, NOT_OBSERVED, 'unknown', FOLLOW],
    ['replica', REPLICA, down, 'unreachable', null],
    ['replica of IPv6', REPLICA_V6, follows('::2', 7003, 'connected'), 'ok', null],
    ['replica of IPv6', REPLICA_V6, master, 'wrong-role', { ...FOLLOW, host: '::2' }],
    ['replica of nobody', ORPHAN, master, 'no-master-named', null],
  ] as const)('%s %#', (_, entry, observed, health, action) => {
    expect(getHealth(entry, observed)).toBe(health);
    expect(getRoleChange(entry, observed)).toEqual(action);
  });

  test('no further action is needed after an action has been applied', () => {
    for (const entry of [MASTER, REPLICA]) {
      const action = getRoleChange(entry, follows('elsewhere', 1, 'connected'));
      const after: ObservedRole =
        action?.kind === 'follow' ? follows(action.host, action.port, 'connect') : master;
      expect(getRoleChange(entry, after)).toBeNull();
    }
  });
});

describe('the steps of a check', () => {
  const MANAGED = { leaseMs: 1000, durability: 'replicated', maxLossMs: 0 } as const;
  const DEMOTION: RoleCheck = {
    desired: { ...REPLICA, ...MANAGED },
    observed: master,
    mustReset: false,
    keepsData: false,
    isStale: false,
    mayPromote: true,
    isQueued: false,
    results: {},
  };
  const linked = follows('10.0.0.2', 7003, 'connected');
  const PROMOTION = { desired: { ...MASTER, ...MANAGED }, observed: linked, keepsData: true };

  test.each<[string, Partial<RoleCheck>, string]>([
    ['a former master', {}, 'prove-ownership log-in check-successor check-replication follow'],
    [
      'a joining server',
      { mustReset: true },
      'prove-ownership log-in check-successor reset check-replication follow',
    ],
    [
      'a replica of another master',
      { observed: follows('10.0.0.9', 7003, 'connected') },
      'prove-ownership log-in check-replication follow',
    ],
    [
      'an unmanaged master',
      { desired: { ...DEMOTION.desired, leaseMs: null } },
      'prove-ownership log-in follow',
    ],
    ['a healthy replica', { observed: linked }, 'log-in wait'],
    ['a successor', PROMOTION, 'log-in pause promote'],
    ['a successor during its takeover', { ...PROMOTION, mayPromote: false }, 'await-takeover'],
    ['a new master', { ...PROMOTION, keepsData: false }, 'prove-ownership log-in pause promote'],
  ])('of %s end at a failure, or once the check is stale', (_, facts, steps) => {
    let check = { ...DEMOTION, ...facts };
    const kinds = steps.split(' ');
    for (const kind of kinds) {
      expect(nextAction(check).kind).toBe(kind);
      expect(nextAction({ ...check, isStale: true }).kind).toBe('wait');
      if (kind === kinds.at(-1)) return;
      const failed = { ...check, results: { ...check.results, [kind]: false } };
      expect(nextAction(failed).kind).toBe('wait');
      check = { ...check, results: { ...check.results, [kind]: true } };
    }
  });

  test('reset a server that is queued for its full sync, but do not let it follow', () => {
    const results = { 'prove-ownership': true, 'log-in': false };
    const getKind = (more: RoleCheck['results']): string =>
      nextAction({ ...DEMOTION, mustReset: true, isQueued: true, results: { ...results, ...more } })
        .kind;
    expect(getKind({})).toBe('check-successor');
    expect(getKind({ 'check-successor': true })).toBe('reset');
    expect(getKind({ 'check-successor': true, reset: true, 'check-replication': true })).toBe(
      'wait',
    );
  });
});

const bulk = (text: string): RespValue => ({ type: 'bulk', value: Buffer.from(text) });
const array = (...items: RespValue[]): RespValue => ({ type: 'array', items });
const integer = (value: number): RespValue => ({ type: 'integer', value });

test.each([
  [array(bulk('master'), integer(123), array()), { kind: 'master', offset: 123, replicas: [] }],
  // A slot transfer also replicates from the server, but is not a replica.
  [
    array(bulk('master'), integer(5), array(array(bulk('10.0.0.9'), bulk('0'), bulk('0')))),
    { kind: 'master', offset: 5, replicas: [] },
  ],
  [
    array(bulk('master'), integer(5), array(array(bulk('h'), bulk('1'), bulk('5')))),
    { kind: 'master', offset: 5, replicas: [seen] },
  ],
  [
    array(bulk('slave'), bulk('::1'), integer(7001), bulk('connected'), integer(9)),
    { kind: 'replica', masterHost: '::1', masterPort: 7001, link: 'connected', offset: 9 },
  ],
  [
    array(bulk('slave'), bulk('h'), integer(7001), bulk('newstate'), integer(-1)),
    { kind: 'replica', masterHost: 'h', masterPort: 7001, link: 'none', offset: -1 },
  ],
  [array(bulk('sentinel'), array()), { kind: 'unknown' }],
  [array(), { kind: 'unknown' }],
  [integer(1), { kind: 'unknown' }],
] as [RespValue, object][])('ROLE reply %#', (reply, expected) => {
  expect(parseRoleReply(reply)).toMatchObject(expected);
});

test('builds the command for each action', () => {
  expect(buildRoleCommand({ kind: 'promote' }, 'REPLICAOF')).toEqual(['REPLICAOF', 'NO', 'ONE']);
  expect(buildRoleCommand({ kind: 'follow', host: '::2', port: 7003 }, 'SLAVEOF')).toEqual([
    'SLAVEOF',
    '::2',
    '7003',
  ]);
});

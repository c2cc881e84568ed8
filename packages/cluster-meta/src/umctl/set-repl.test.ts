import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { setRepl, setReplWithLease } from '../../test/arbitraries.ts';
import { expectError, unwrap } from '../../test/outcomes.ts';
import {
  FREE_PROXY,
  FREE_SET_REPL,
  MEMBER_PROXY,
  MEMBER_SET_REPL,
  splitArgs,
} from '../../test/worked-example.ts';
import { parseProxyJson } from '../json/documents.ts';
import { buildSetRepl } from './build-commands.ts';
import { encodeSetRepl, parseSetRepl } from './set-repl.ts';

describe('encodeSetRepl', () => {
  it('encodes the worked examples exactly', () => {
    const member = unwrap(parseProxyJson(MEMBER_PROXY));
    expect(encodeSetRepl(buildSetRepl(member))).toEqual(MEMBER_SET_REPL);
    const free = unwrap(parseProxyJson(FREE_PROXY));
    expect(encodeSetRepl(buildSetRepl(free))).toEqual(FREE_SET_REPL);
  });
});

describe('parseSetRepl', () => {
  it('round-trips any command', async () => {
    await fc.assert(
      fc.property(fc.oneof(setRepl, setReplWithLease), (command) => {
        expect(unwrap(parseSetRepl(encodeSetRepl(command)))).toEqual(command);
      }),
    );
  });

  it('accepts roles and flags in any case, and an empty entry list', () => {
    expect(unwrap(parseSetRepl(splitArgs('1 x,force MASTER "" h:1 0')))).toEqual({
      epoch: 1,
      force: true,
      entries: [{ role: 'master', clusterName: null, nodeAddress: 'h:1', peers: [] }],
    });
    expect(unwrap(parseSetRepl(['1', 'NOFLAG'])).entries).toEqual([]);
  });

  it.each([
    ['x NOFLAG', 'InvalidArgs: epoch "x": not an integer up to 9007199254740991'],
    ['1', 'InvalidArgs: flags: missing'],
    ['1 NOFLAG slave c h:1 0', 'InvalidArgs: entries[0]: role "slave": not master or replica'],
    ['1 NOFLAG master', 'InvalidArgs: entries[0]: cluster name: missing'],
    [
      '1 NOFLAG master a/b h:1 0',
      'InvalidClusterName: entries[0]: cluster name "a/b": not up to 31 of A-Z a-z 0-9 @ - _',
    ],
    ['1 NOFLAG master c h 0', 'InvalidArgs: entries[0]: node address "h": not host:port'],
    ['1 NOFLAG master c h:1', 'InvalidArgs: entries[0]: peer count: missing'],
    ['1 NOFLAG master c h:1 -1', 'InvalidArgs: entries[0]: peer count "-1": not an integer'],
    [
      '1 NOFLAG master c h:1 1 p:1',
      'InvalidArgs: entries[0]: peer count 1: only 1 arguments remain',
    ],
    [
      '1 NOFLAG master c h:1 999999999 p:1 q:1',
      'InvalidArgs: entries[0]: peer count 999999999: only 2 arguments remain',
    ],
    [
      '1 NOFLAG master c h:1 2 p:1 q:1 p:2 q',
      'InvalidArgs: entries[0]: peers[1]: proxy address "q": not host:port',
    ],
    [
      '1 NOFLAG master c h:1 0 replica c h:1 0',
      'InvalidArgs: entries[1]: node h:1 is listed twice',
    ],
    ['1 LEASE=1000 master c h:1 0', 'InvalidArgs: entries[0]: sync: missing'],
    ['1 LEASE=1000 master c h:1 0 {', 'InvalidArgs: entries[0]: sync: not JSON'],
    ['1 NOFLAG master c h:1 0 p:1', 'InvalidArgs: entries[1]: role "p:1": not master or replica'],
  ])('rejects %j: %s', (text, error) => {
    expect(expectError(parseSetRepl(splitArgs(text)))).toBe(error);
  });

  it('rejects too many arguments', () => {
    expect(parseSetRepl(MEMBER_SET_REPL, { argsMax: 14 }).ok).toBe(true);
    expect(expectError(parseSetRepl(MEMBER_SET_REPL, { argsMax: 13 }))).toBe(
      'InvalidArgs: more than 13 arguments',
    );
  });
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeSetCluster, encodeSetRepl, parseSetCluster, parseSetRepl } from '../src/index.ts';
import { setCluster, setRepl } from './arbitraries.ts';
import { checkSetCluster, checkSetRepl } from './invariants.ts';
import { MEMBER_SET_CLUSTER, MEMBER_SET_REPL } from './worked-example.ts';

const JUNK_ARGS = [
  '',
  'PEER',
  'config',
  'MIGRATING',
  'importing',
  'v2',
  '0',
  '1',
  '2',
  '999999999',
  '-1',
  '5-5',
  '16384-16384',
  '99-0',
  '1-',
  '10.0.0.1:1',
  'h',
  'master',
  'REPLICA',
  'COMPRESS',
  'FORCE',
  'migration_scan_count',
  '18446744073709551616',
  '\u0000',
  'ß',
  '\ud800',
];

/** Yields every command that differs from `args` in one argument. */
function* mutateOneArg(args: readonly string[]): Generator<string[]> {
  for (let at = 0; at <= args.length; at++) {
    const [before, after] = [args.slice(0, at), args.slice(at)];
    yield before;
    for (const word of JUNK_ARGS) yield [...before, word, ...after];
    const [current, ...rest] = after;
    if (current === undefined) continue;
    yield [...before, ...rest];
    yield [...before, current, current, ...rest];
    yield [...before, `${current}x`, ...rest];
    yield [...before, current.slice(0, -1), ...rest];
    for (const word of JUNK_ARGS) yield [...before, word, ...rest];
  }
}

const checkSetClusterArgs = (args: readonly string[]): string[] => {
  const outcome = parseSetCluster(args);
  return outcome.ok ? checkSetCluster(outcome.value) : [];
};

const checkSetReplArgs = (args: readonly string[]): string[] => {
  const outcome = parseSetRepl(args);
  return outcome.ok ? checkSetRepl(outcome.value) : [];
};

describe('a command with one corrupted argument is rejected or keeps all invariants', () => {
  it('SETCLUSTER', () => {
    const variants = [...mutateOneArg(MEMBER_SET_CLUSTER)];
    expect(variants.filter((args) => checkSetClusterArgs(args).length > 0)).toEqual([]);
    // Most are rejected; in the rest, a setting, number or name changed to another valid one.
    const rejected = variants.filter((args) => !parseSetCluster(args).ok);
    expect(rejected.length).toBeGreaterThan(variants.length / 2);
  });

  it('SETREPL', () => {
    const variants = [...mutateOneArg(MEMBER_SET_REPL)];
    expect(variants.filter((args) => checkSetReplArgs(args).length > 0)).toEqual([]);
    const rejected = variants.filter((args) => !parseSetRepl(args).ok);
    expect(rejected.length).toBeGreaterThan(variants.length / 2);
  });

  it('rejects SETCLUSTER with an argument missing from the slot maps', () => {
    const configAt = MEMBER_SET_CLUSTER.indexOf('CONFIG');
    // Without PEER, the peers parse as local addresses, which the proxy rejects because their hosts differ.
    const peerAt = MEMBER_SET_CLUSTER.indexOf('PEER');
    const accepted = [...MEMBER_SET_CLUSTER.keys()].filter(
      (at) =>
        at > 3 &&
        at < configAt &&
        at !== peerAt &&
        parseSetCluster(MEMBER_SET_CLUSTER.toSpliced(at, 1)).ok,
    );
    expect(accepted).toEqual([]);
  });

  it('rejects SETCLUSTER truncated within the slot maps, except between two items', () => {
    const ends = [...MEMBER_SET_CLUSTER.keys()].filter(
      (end) => parseSetCluster(MEMBER_SET_CLUSTER.slice(0, end)).ok,
    );
    const wholeItems = [4, 7, 16, 17, 20, 29];
    expect(ends.filter((end) => end < 30)).toEqual(wholeItems);
  });
});

describe('commands with several corrupted arguments', () => {
  const edits = fc.array(
    fc.record({
      at: fc.nat(),
      remove: fc.nat(3),
      insert: fc.array(fc.oneof(fc.constantFrom(...JUNK_ARGS), fc.string()), { maxLength: 3 }),
    }),
    { maxLength: 5 },
  );

  it('SETCLUSTER and SETREPL', async () => {
    await fc.assert(
      fc.property(setCluster, setRepl, edits, (cluster, repl, changes) => {
        const args = [encodeSetCluster(cluster, { compress: false }), encodeSetRepl(repl)];
        for (const list of args) {
          for (const { at, remove, insert } of changes) {
            list.splice(at % (list.length + 1), remove, ...insert);
          }
        }
        expect(checkSetClusterArgs(args[0]!)).toEqual([]);
        expect(checkSetReplArgs(args[1]!)).toEqual([]);
      }),
      { numRuns: 500 },
    );
  });

  it('random arguments', async () => {
    const anyWords = fc.array(fc.oneof(fc.constantFrom(...JUNK_ARGS), fc.string()));
    await fc.assert(
      fc.property(anyWords, (args) => {
        expect(checkSetClusterArgs(['v2', '1', ...args])).toEqual([]);
        expect(checkSetReplArgs(['1', 'NOFLAG', ...args])).toEqual([]);
      }),
    );
  });
});

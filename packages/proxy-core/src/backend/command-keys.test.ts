import { COMMAND_NAMES, FIRST_KEY } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { allocateKeyMarks, KeyMarks } from '../event-loop/key-marks.ts';
import { ScannedRun } from '../event-loop/scanned-run.ts';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import { CommandKeys } from './command-keys.ts';

function describeModule(name: string, flag: string, firstKey: number): [string, DiscoveredCommand] {
  const keys = { specs: [], firstKey, lastKey: firstKey, keyStep: 1 };
  return [name, { name, flags: new Set([flag]), ...keys } as unknown as DiscoveredCommand];
}

const run = new ScannedRun();
const discovered = new Map([
  describeModule('json.set', 'write', 1),
  describeModule('json.get', 'readonly', 1),
  describeModule('ft.dropindex', 'write', 0),
  describeModule('ft.search', 'readonly', 0),
]);

/** Sends commands to a server, as an event loop of its own. */
function send(memory: Int32Array, lines: readonly string[], server = 'a:1'): CommandKeys {
  const sources = { run, discovered, analyzeKeys: () => false, usesDeclaredKeysOnly: () => false };
  const keys = new CommandKeys(new KeyMarks(memory, server), sources);
  const bytes = Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))));
  keys.record(bytes, 0, bytes.length, 0);
  keys.mark(lines.length);
  keys.onWrite(lines.length);
  return keys;
}

const isDelayed = (keys: CommandKeys): boolean => keys.findMarkedRead() < Infinity;

test.each([
  [
    'SET a 1',
    ['GET a', 'MGET b a', 'JSON.GET a', 'FT.SEARCH i', 'SORT_RO b BY *'],
    ['GET b', 'JSON.GET b', 'PING'],
  ],
  ['JSON.SET a $ 1', ['TYPE a', 'JSON.GET a', 'RANDOMKEY'], ['GET b', 'JSON.GET b']],
  ['SORT a STORE b', ['LLEN b'], ['LLEN c']],
  ['XREADGROUP GROUP g c BLOCK 0 STREAMS a >', ['XINFO GROUPS a', 'XPENDING a g'], ['XLEN g']],
  ['FT.DROPINDEX i DD', ['GET b'], []],
  ['UNKNOWN a', ['GET b'], []],
  ['FCALL f 1 a', ['GET b'], []],
  ['FUNCTION LOAD code', ['FUNCTION LIST', 'FUNCTION DUMP'], []],
  ['PUBLISH a b', [], ['GET a', 'DBSIZE']],
  ['WAIT 1 0', [], ['DBSIZE']],
])('%s delays %j, but not %j', (write, delayed, others) => {
  const memory = allocateKeyMarks();
  const writes = send(memory, [write]);
  const listDelayed = (server?: string): string[] =>
    [...delayed, ...others].filter((read) => isDelayed(send(memory, [read], server)));
  expect(listDelayed()).toEqual(delayed);
  expect(listDelayed('a:2')).toEqual([]);
  writes.settle(1);
  expect(listDelayed()).toEqual([]);
});

test('every command with keys either waits for the replicas or has its keys checked', () => {
  const memory = allocateKeyMarks();
  send(memory, ['FLUSHALL']);
  const unchecked = COMMAND_NAMES.filter((name, id) => {
    const keys = send(memory, [`${name.replace('|', ' ')} a`]);
    return FIRST_KEY[id] !== 0 && keys.lastWrite === 0 && !isDelayed(keys);
  });
  expect(unchecked).toEqual(['spublish']);
});

test('the keys of a transaction count until the reply to EXEC, however many there are', () => {
  const memory = allocateKeyMarks();
  const names = Array.from({ length: 300 }, (_, i) => `key:${i}`);
  const before = names.slice(0, 100).map((name) => `INCR ${name}`);
  const queued = names.slice(100).map((name) => `INCR ${name}`);
  const writes = send(memory, [...before, 'MULTI', ...queued, 'EXEC']);
  const listMarked = (): string[] =>
    names.filter((name) => isDelayed(send(memory, [`GET ${name}`])));
  writes.settle(301);
  expect(listMarked()).toEqual(names.slice(100));
  expect(writes.lastWrite).toBe(302);
  writes.settle(302);
  expect(listMarked()).toEqual([]);
});

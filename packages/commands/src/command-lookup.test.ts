import { Buffer } from 'node:buffer';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type CommandFrame,
  commandName,
  hasFlag,
  isDedicated,
  isFannedOut,
  isForwarded,
  lookupCommand,
  lookupSubcommand,
  getUnsupportedError,
  resolveCommand,
  UNKNOWN_COMMAND,
  UNKNOWN_SUBCOMMAND,
} from './command-lookup.ts';
import {
  COMMAND_FLAG,
  COMMAND_ID,
  COMMAND_NAMES,
  COMMAND_PARENT,
  COMMAND_POLICY,
  POLICY,
} from './command-table.generated.ts';

const IDS = [...COMMAND_NAMES.keys()];
const TOP_LEVEL = IDS.filter((id) => COMMAND_PARENT[id] === -1);
const SUBCOMMANDS = IDS.filter((id) => COMMAND_PARENT[id] !== -1);
const IDS_BY_NAME = new Map(TOP_LEVEL.map((id) => [COMMAND_NAMES[id], id]));

function find(name: string | Buffer): number {
  const bytes = Buffer.concat([Buffer.from('$$'), Buffer.from(name), Buffer.from('\r\nget')]);
  return lookupCommand(bytes, 2, bytes.length - 5);
}

function expectedId(name: string): number {
  return IDS_BY_NAME.get(name.toLowerCase()) ?? UNKNOWN_COMMAND;
}

function createFrame(args: readonly string[]): { bytes: Buffer; frame: CommandFrame } {
  const bytes = Buffer.from(args.join(''));
  let offset = 0;
  const argEnd = Int32Array.from(args, (word) => (offset += word.length));
  const argStart = argEnd.map((end, i) => end - (args[i]?.length ?? 0));
  return { bytes, frame: { argc: args.length, argStart, argEnd } };
}

function resolve(...args: string[]): number {
  const { bytes, frame } = createFrame(args);
  return resolveCommand(bytes, frame);
}

describe('lookupCommand', () => {
  test('finds every command in any case', () => {
    for (const id of TOP_LEVEL) {
      const name = COMMAND_NAMES[id]!;
      const mixed = name.replaceAll(/[aeiou]/g, (char) => char.toUpperCase());
      expect([find(name), find(name.toUpperCase()), find(mixed)]).toEqual([id, id, id]);
      expect(commandName(id)).toBe(name);
    }
  });

  test('does not match similar names', () => {
    const wrong: string[] = [];
    for (const id of TOP_LEVEL) {
      const name = COMMAND_NAMES[id]!;
      const misses = [name.slice(1), name.slice(0, -1), `${name}s`, `x${name}`, `${name}\0`];
      for (let i = 0; i < name.length; i++) {
        // Flip each bit in turn, including the case bit 0x20.
        for (let bit = 0; bit < 8; bit++) {
          const bytes = Buffer.from(name);
          bytes[i]! ^= 1 << bit;
          misses.push(bytes.toString('latin1'));
        }
      }
      wrong.push(
        ...misses.filter((miss) => find(Buffer.from(miss, 'latin1')) !== expectedId(miss)),
      );
    }
    expect(wrong).toEqual([]);
  });

  test('does not match random bytes', async () => {
    const letters = 'abcdefghijklmnopqrstuvwxyz_-|GETS\r@'.split('');
    const args = fc.oneof(
      fc.uint8Array({ maxLength: 30 }),
      fc
        .string({ unit: fc.constantFrom(...letters), maxLength: 8 })
        .map((text) => Buffer.from(text)),
    );
    await fc.assert(
      fc.property(args, (word) => {
        const bytes = Buffer.from(word);
        return find(bytes) === expectedId(bytes.toString('latin1'));
      }),
      { numRuns: 20_000 },
    );
  });

  test('rejects a 1 MB name without hashing it', () => {
    expect(find(Buffer.alloc(1024 * 1024, 'g'))).toBe(UNKNOWN_COMMAND);
    expect(find('')).toBe(UNKNOWN_COMMAND);
  });

  test('does not find subcommands as commands', () => {
    expect(find('encoding')).toBe(UNKNOWN_COMMAND);
    expect(find('object|encoding')).toBe(UNKNOWN_COMMAND);
  });
});

describe('lookupSubcommand and resolveCommand', () => {
  test('find each subcommand only in its own container', () => {
    const ids = new Map(COMMAND_NAMES.map((name, id) => [name, id]));
    const wrong: string[] = [];
    for (const id of SUBCOMMANDS) {
      const [container = '', name = ''] = COMMAND_NAMES[id]!.split('|');
      expect(resolve(container, name)).toBe(id);
      expect(resolve(container.toUpperCase(), name.toUpperCase(), 'key')).toBe(id);
      const bytes = Buffer.from(name);
      for (const other of TOP_LEVEL) {
        const full = `${COMMAND_NAMES[other]}|${name}`;
        const expected = ids.get(full) ?? UNKNOWN_SUBCOMMAND;
        if (lookupSubcommand(other, bytes, 0, bytes.length) !== expected) wrong.push(full);
      }
    }
    expect(wrong).toEqual([]);
  });

  test('distinguish unknown commands from unknown subcommands', () => {
    expect(resolve('nope', 'encoding')).toBe(UNKNOWN_COMMAND);
    expect(resolve('object', 'nope')).toBe(UNKNOWN_SUBCOMMAND);
    expect(resolve('object')).toBe(COMMAND_ID.OBJECT);
    expect(resolve('get', 'encoding')).toBe(COMMAND_ID.GET);
    expect(resolve()).toBe(UNKNOWN_COMMAND);
  });
});

describe('command policies', () => {
  test('every command has a policy, and only rejected commands have a reason', () => {
    for (const id of IDS) {
      const isRefused = getUnsupportedError(id) !== '';
      expect(
        [
          isForwarded(id),
          isDedicated(id),
          isFannedOut(id),
          COMMAND_POLICY[id] === POLICY.LOCAL,
          isRefused,
        ].filter(Boolean),
      ).toHaveLength(1);
    }
  });

  test('match the expected policy of selected commands', () => {
    const getPolicy = (...args: string[]): string => {
      const id = resolve(...args);
      if (isForwarded(id)) return 'forward';
      return COMMAND_POLICY[id] === POLICY.LOCAL ? 'local' : 'reject';
    };
    const namesWith = (policy: string, names: string): string =>
      names
        .split(' ')
        .filter((name) => getPolicy(name) === policy)
        .join(' ');
    const forwarded = 'get set del mget eval xread sort xgroup copy object';
    expect(namesWith('forward', forwarded)).toBe(forwarded);
    const local =
      'ping echo select quit reset command info readonly readwrite auth hello client cluster config umctl asking subscribe publish acl time role monitor';
    expect(namesWith('local', local)).toBe(local);
    const rejected = 'scan keys dbsize flushall psync debug save shutdown';
    expect(namesWith('reject', rejected)).toBe(rejected);
    expect(getPolicy('client', 'tracking')).toBe('local');
    expect(getPolicy('memory', 'usage')).toBe('forward');
    expect(getPolicy('cluster', 'meet')).toBe('reject');
  });

  test('blocking commands are not forwarded on shared connections', () => {
    const isStateful = (id: number): boolean =>
      hasFlag(id, COMMAND_FLAG.BLOCKING | COMMAND_FLAG.PUBSUB | COMMAND_FLAG.TRANSACTION);
    const forwarded = IDS.filter((id) => isForwarded(id) && isStateful(id));
    // findKeys detects their BLOCK option.
    expect(forwarded).toEqual([COMMAND_ID.XREAD, COMMAND_ID.XREADGROUP]);
    // PFDEBUG operates on a single key.
    expect(IDS.filter((id) => isForwarded(id) && hasFlag(id, COMMAND_FLAG.ADMIN))).toEqual([
      COMMAND_ID.PFDEBUG,
    ]);
  });

  test('an unsupported command has a complete error message with a reason', () => {
    expect(getUnsupportedError(COMMAND_ID.MOVE)).toBe(
      "ERR 'move' is not available through this proxy: a cluster has one database; on the standalone port use COPY with DB, then DEL",
    );
    expect(getUnsupportedError(COMMAND_ID.CLUSTER_MEET)).toMatch(
      /^ERR 'cluster meet' is not available/,
    );
  });
});

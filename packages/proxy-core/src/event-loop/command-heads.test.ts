import { encodeCommand, RequestScanner } from '@undermoon/resp';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CommandHeads } from './command-heads.ts';

const GET = '*2\r\n$3\r\nGET\r\n';
const INPUT = Buffer.alloc(128).subarray(3);

function createHeads(...heads: readonly (readonly [head: string, argc: number])[]): CommandHeads {
  const cache = new CommandHeads(INPUT);
  heads.forEach(([head, argc], id) => cache.add(Buffer.from(head), 0, head.length, argc, id));
  return cache;
}

/** Searches in the input buffer and in another one, which must agree. */
function find(cache: CommandHeads, text: string, pos = 0, end = text.length): number {
  INPUT.write(text);
  const rest = cache.find(INPUT, pos, end);
  expect(cache.find(Buffer.from(text), pos, end)).toBe(rest);
  return rest;
}

test('recognizes a command with a cached head', () => {
  const cache = createHeads([GET, 2], ['*3\r\n$3\r\nSET\r\n', 3]);
  expect(find(cache, `${GET}$1\r\nk\r\n`)).toBe(GET.length);
  expect([cache.id, cache.argsLeft]).toEqual([0, 1]);
  expect(find(cache, `${GET}*3\r\n$3\r\nSET\r\n$1\r\n`, GET.length)).toBe(GET.length * 2);
  expect([cache.id, cache.argsLeft]).toEqual([1, 2]);
});

test.each([
  ['another case', '*2\r\n$3\r\nget\r\n$1\r\nk\r\n'],
  ['another count', '*3\r\n$3\r\nGET\r\n$1\r\nk\r\n'],
  ['another name', '*2\r\n$3\r\nGEX\r\n$1\r\nk\r\n'],
  ['a longer name', '*2\r\n$4\r\nGETX\r\n$1\r\nk\r\n'],
  ['a malformed CRLF', '*2\r\n$3\r\nGET\r\r$1\r\nk\r\n'],
  ['an inline command', 'GET key and more'],
])('does not match %s', (_, text) => {
  expect(find(createHeads([GET, 2]), text)).toBe(-1);
});

test('does not match a head that differs in any byte', () => {
  for (let i = 0; i < GET.length; i++)
    expect(find(createHeads([GET, 2]), `${GET.slice(0, i)}?${GET.slice(i + 1)}`)).toBe(-1);
});

test('does not match an incomplete head', () => {
  for (let end = 0; end < GET.length; end++)
    expect(find(createHeads([GET, 2]), GET, 0, end)).toBe(-1);
});

test('does not cache a head that is too long', () => {
  const head = `*2\r\n$22\r\n${'x'.repeat(22)}\r\n`;
  expect(find(createHeads([head, 2]), head)).toBe(-1);
  const longest = `*2\r\n$21\r\n${'x'.repeat(21)}\r\n`;
  expect(longest).toHaveLength(32);
  expect(find(createHeads([longest, 2]), longest)).toBe(32);
});

test('keeps the newer head on a hash collision', () => {
  // The hash uses only the first two letters of the name.
  const cache = createHeads([GET, 2], ['*2\r\n$3\r\nGEX\r\n', 2]);
  expect(find(cache, GET)).toBe(-1);
  expect(find(cache, '*2\r\n$3\r\nGEX\r\n')).toBe(GET.length);
});

test('finds the same frame end as a full scan', async () => {
  const scanner = new RequestScanner();
  const arg = fc.string({ maxLength: 12 });
  await fc.assert(
    fc.property(fc.array(fc.array(arg, { minLength: 2, maxLength: 4 })), (commands) => {
      const cache = new CommandHeads(INPUT);
      const chunk = Buffer.concat(commands.map((args) => encodeCommand(args)));
      let pos = 0;
      for (const args of commands) {
        const rest = cache.find(chunk, pos, chunk.length);
        const restEnd = rest < 0 ? -1 : scanner.scanRest(chunk, rest, chunk.length, cache.argsLeft);
        const key = chunk.toString('latin1', scanner.argStart[0], scanner.argEnd[0]);
        const end = scanner.scan(chunk, pos, chunk.length);
        if (rest >= 0) {
          expect(restEnd).toBe(end);
          expect(key).toBe(Buffer.from(args[1] ?? '').toString('latin1'));
        }
        cache.add(chunk, pos, (scanner.argEnd[0] ?? 0) + 2, scanner.argc, 0);
        pos = end;
      }
    }),
  );
});

import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { describe, expect, it } from 'vitest';
import { PartialList } from './partial-list.ts';
import type { Verdict } from './recopy-queue.ts';

type Name = keyof typeof COMMAND_ID;

/** Eight elements, of which the first three were copied. */
function partial(): PartialList {
  const list = new PartialList();
  list.length = 8;
  list.copied = 3;
  return list;
}

const judge = (list: PartialList, name: Name, ...words: string[]): Verdict =>
  list.judge(COMMAND_ID[name], encodeCommand([name, 'key', ...words]));

describe('a list of which the first elements were copied', () => {
  it.each<[Name, string[], Verdict, number, number]>([
    ['LPUSH', ['a', 'b'], 'forward', 10, 5],
    ['LPUSHX', ['a'], encodeCommand(['LPUSH', 'key', 'a']), 9, 4],
    ['RPUSH', ['a', 'b'], 'skip', 10, 3],
    ['LPOP', [], 'forward', 7, 2],
    ['LPOP', ['5'], 'forward', 3, 0],
    ['RPOP', ['5'], 'skip', 3, 3],
    ['RPOP', ['6'], encodeCommand(['LTRIM', 'key', '0', '1']), 2, 2],
    ['LTRIM', ['0', '4'], 'skip', 5, 3],
    ['LTRIM', ['-6', '-1'], encodeCommand(['LTRIM', 'key', '2', '7']), 6, 1],
    ['LTRIM', ['4', '99'], encodeCommand(['UNLINK', 'key']), 4, 0],
    ['LSET', ['2', 'a'], 'forward', 8, 3],
    ['LSET', ['3', 'a'], 'skip', 8, 3],
    ['LSET', ['-5', 'a'], 'skip', 8, 3],
    ['LSET', ['-6', 'a'], encodeCommand(['LSET', 'key', '2', 'a']), 8, 3],
    ['LREM', ['0', 'a'], 'unclear', 8, 3],
  ])('%s %j', (name, words, verdict, length, copied) => {
    const list = partial();
    expect(judge(list, name, ...words)).toEqual(verdict);
    expect({ length: list.length, copied: list.copied }).toEqual({ length, copied });
  });

  it('takes what is pushed behind it only when it is whole', () => {
    const list = partial();
    judge(list, 'RPOP', '5');
    expect(judge(list, 'RPUSH', 'a')).toBe('forward');
    expect(list.copied).toBe(4);
  });
});

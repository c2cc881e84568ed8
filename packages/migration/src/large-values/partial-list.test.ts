import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { describe, expect, it } from 'vitest';
import { PartialList } from './partial-list.ts';
import type { WriteAction } from '../ordering/recopy-queue.ts';

type Name = keyof typeof COMMAND_ID;

/** Creates a list of eight elements whose first three have been copied. */
function partial(): PartialList {
  const list = new PartialList();
  list.length = 8;
  list.copied = 3;
  return list;
}

const classifyWrite = (list: PartialList, name: Name, ...args: string[]): WriteAction =>
  list.classifyWrite(COMMAND_ID[name], encodeCommand([name, 'key', ...args]));

describe('a partially copied list', () => {
  it.each<[Name, string[], WriteAction, number, number]>([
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
    ['LREM', ['0', 'a'], 'recopy', 8, 3],
  ])('%s %j', (name, args, action, length, copied) => {
    const list = partial();
    expect(classifyWrite(list, name, ...args)).toEqual(action);
    expect({ length: list.length, copied: list.copied }).toEqual({ length, copied });
  });

  it('forwards RPUSH only once the list is fully copied', () => {
    const list = partial();
    classifyWrite(list, 'RPOP', '5');
    expect(classifyWrite(list, 'RPUSH', 'a')).toBe('forward');
    expect(list.copied).toBe(4);
  });
});

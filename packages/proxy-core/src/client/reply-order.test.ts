import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BlockPool, POOL_BYTES } from '../protocol/block-pool.ts';
import { ReplyMerger } from '../protocol/command-splitter.ts';
import { ReplyOrder } from './reply-order.ts';

const toBytes = (text: string): Uint8Array => Buffer.from(text);
const pool = new BlockPool(Buffer.alloc(POOL_BYTES));

function createOrder(): { order: ReplyOrder<string>; out: { text: () => string } } {
  let text = '';
  const order = new ReplyOrder<string>(pool, {
    onDue: (bytes, start, end) => (text += String.fromCharCode(...bytes.subarray(start, end))),
  });
  return { order, out: { text: () => text } };
}

/** Accepts a chunk, emits what is due, and returns the number of replies that the chunk completes. */
function accept(
  order: ReplyOrder<string>,
  source: string,
  text: string,
  completed: number,
): number {
  const count = order.accept(source, toBytes(text), 0, text.length, completed, completed === 0);
  order.advance();
  return count;
}

test('buffers later sources and local replies behind an earlier source', () => {
  const { order, out } = createOrder();
  order.expect('x', 2);
  order.pushLocal(toBytes('[local]'));
  order.expect('y', 1);
  accept(order, 'y', 'y1', 1);
  expect(out.text()).toBe('');
  accept(order, 'x', 'x1', 1);
  expect(out.text()).toBe('x1');
  accept(order, 'x', 'x2', 1);
  expect(out.text()).toBe('x1x2[local]y1');
  expect(order.bufferedBytes).toBe(0);
});

test('streams partial replies of the head segment and buffers the others', () => {
  const { order, out } = createOrder();
  order.expect('x', 1);
  order.expect('y', 1);
  accept(order, 'y', 'Y', 0);
  accept(order, 'x', 'X', 0);
  expect(out.text()).toBe('X');
  accept(order, 'y', 'Y', 1);
  accept(order, 'x', 'X', 1);
  expect(out.text()).toBe('XXYY');
});

test('reports whether the output ends in the middle of a reply', () => {
  const { order, out } = createOrder();
  order.begin('x', 2, true);
  expect(order.isCut).toBe(true);
  order.expect('y', 1);
  accept(order, 'y', 'Y', 0);
  accept(order, 'x', '1', 1);
  expect(order.isCut).toBe(false);
  accept(order, 'x', '2', 1);
  expect(out.text()).toBe('12Y');
  expect(order.isCut).toBe(true);
  accept(order, 'y', 'Y', 1);
  expect(order.isCut).toBe(false);
});

test('keeps a push frame in position among the replies of its source', () => {
  const { order, out } = createOrder();
  order.begin('x', 1, false);
  order.expect('y', 1);
  order.pushBehind('y', toBytes('<early>'));
  accept(order, 'y', 'Y', 1);
  order.pushBehind('y', toBytes('<late>'));
  order.pushBehind('x', toBytes('<x>'));
  order.pushBehind('z', toBytes('<z>'));
  expect(out.text()).toBe('<x><z>');
  accept(order, 'x', 'X', 0);
  order.pushBehind('z', toBytes('<cut>'));
  expect(out.text()).toBe('<x><z>X');
  accept(order, 'x', 'X', 1);
  expect(out.text()).toBe('<x><z>XX<early>Y<late><cut>');
  order.pushBehind('y', toBytes('<end>'));
  expect(out.text()).toBe('<x><z>XX<early>Y<late><cut><end>');
  expect(order.bufferedBytes).toBe(0);
});

test('throws on an unexpected reply', () => {
  const { order } = createOrder();
  order.expect('x', 1);
  expect(() => accept(order, 'y', 'y', 1)).toThrow('unexpected reply');
  expect(() => accept(order, 'x', 'xx', 2)).toThrow('more replies');
});

test('emits replies in request order for any interleaving', async () => {
  const plan = fc.array(fc.constantFrom('x', 'y', 'z', 'local'), { minLength: 1, maxLength: 60 });
  await fc.assert(
    fc.property(plan, fc.array(fc.nat(2), { minLength: 1 }), (places, picks) => {
      const { order, out } = createOrder();
      const waiting = new Map<string, string[]>([
        ['x', []],
        ['y', []],
        ['z', []],
      ]);
      places.forEach((place, i) => {
        if (place === 'local') order.pushLocal(toBytes(`${i};`));
        else {
          order.expect(place, 1);
          waiting.get(place)?.push(`${i};`);
        }
      });
      const sources = [...waiting.keys()];
      let left = places.filter((place) => place !== 'local').length;
      for (let turn = 0; left > 0; turn++) {
        // After the random picks, continue round-robin.
        const source = sources[picks[turn] ?? turn % sources.length] ?? 'x';
        const text = waiting.get(source)?.shift();
        if (text === undefined) continue;
        accept(order, source, text, 1);
        left--;
      }
      if (places.some((place) => place !== 'local')) {
        expect(out.text()).toBe(places.map((_, i) => `${i};`).join(''));
      }
    }),
  );
});

test('takes linear time when many replies wait behind a late one', () => {
  const { order, out } = createOrder();
  const count = 50_000;
  for (let i = 0; i < count; i++) {
    order.expect('slow', 1);
    order.expect('fast', 1);
  }
  for (let i = 0; i < count; i++) {
    accept(order, 'fast', '.', 1);
  }
  expect(out.text()).toBe('');
  expect(order.bufferedBytes).toBeGreaterThan(count);
  for (let i = 0; i < count; i++) {
    accept(order, 'slow', '.', 1);
  }
  expect([out.text().length, order.bufferedBytes]).toEqual([2 * count, 0]);
});

test('reassigns the last replies of a source without changing their order', () => {
  const { order, out } = createOrder();
  order.expect('x', 2);
  order.expect('y', 1);
  order.expect('x', 3);
  order.pushLocal(toBytes('[local]'));
  // x keeps the first of its five replies. The second moves to y, behind y's pending replies.
  const knownCount = order.reassign('x', [['y'], [toBytes('[moved]')], ['x'], ['z']]);
  expect(knownCount).toBe(1);
  order.expect('y', 1);
  accept(order, 'y', '(y1)', 1);
  accept(order, 'y', '(x2)', 1);
  accept(order, 'z', '(x5)', 1);
  accept(order, 'y', '(y2)', 1);
  expect(out.text()).toBe('');
  accept(order, 'x', '(x1)', 1);
  expect(out.text()).toBe('(x1)(x2)(y1)[moved]');
  accept(order, 'x', '(x4)', 1);
  expect(out.text()).toBe('(x1)(x2)(y1)[moved](x4)(x5)[local](y2)');
  expect(order.bufferedBytes).toBe(0);
});

/** Starts a split MGET whose keys have these positions among the keys of all parts. */
function beginMget(order: ReplyOrder<string>, positions: readonly number[]): void {
  const merger = new ReplyMerger({ argumentsPerKey: 1, reply: 'elements' }, positions.length);
  Object.assign(merger.positions, positions);
  order.beginSplit(merger);
}

test('merges the parts of a split command, which counts as one reply', () => {
  const { order, out } = createOrder();
  order.expect('x', 1);
  beginMget(order, [2, 0, 1]);
  expect([order.expect('x', 2), order.expect('y', 1)]).toEqual([1, 0]);
  order.endSplit();
  order.expect('y', 1);
  expect(accept(order, 'y', '*1\r\n$1\r\na\r\n', 1)).toBe(0);
  expect(accept(order, 'y', '(y)', 1)).toBe(1);
  accept(order, 'x', '(x)', 1);
  accept(order, 'x', '*1\r\n$-1\r\n', 1);
  order.pushBehind('x', toBytes('<push>'));
  accept(order, 'x', '*1\r\n$1', 0);
  expect([out.text(), order.isCut]).toEqual(['(x)', false]);
  expect(accept(order, 'x', '\r\nc\r\n', 1)).toBe(1);
  expect(out.text()).toBe('(x)*3\r\n$1\r\na\r\n$-1\r\n$1\r\nc\r\n<push>(y)');
  expect([order.bufferedBytes, order.splitCount]).toEqual([0, 0]);
});

test('replaces a lost part with several', () => {
  const { order, out } = createOrder();
  beginMget(order, [0, 2, 1]);
  order.expect('x', 1);
  order.expect('y', 1);
  order.endSplit();
  expect(order.reassign('x', [['z', 'y']])).toBe(0);
  accept(order, 'y', '*1\r\n:2\r\n', 1);
  accept(order, 'y', '*1\r\n:3\r\n', 1);
  expect(accept(order, 'z', '*1\r\n:1\r\n', 1)).toBe(1);
  expect(out.text()).toBe('*3\r\n:1\r\n:2\r\n:3\r\n');
});

test('drops the parts of a failed split command', () => {
  const { order, out } = createOrder();
  beginMget(order, [0, 1]);
  order.expect('x', 1);
  order.expect('y', 1);
  order.endSplit();
  accept(order, 'x', '*1\r\n$3\r\na', 0);
  expect(order.failSplit('x', Buffer.from('-ERR\r\n'))).toBe(true);
  accept(order, 'x', 'bc\r\n', 1);
  expect([out.text(), order.bufferedBytes]).toEqual(['', 0]);
  accept(order, 'y', '*1\r\n$-1\r\n', 1);
  expect(out.text()).toBe('-ERR\r\n');
});

import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type DueOutput, ReplyOrder } from './reply-order.ts';

const toBytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function collector(): DueOutput & { text: () => string } {
  const out: string[] = [];
  return {
    onDue: (bytes, start, end) => out.push(new TextDecoder().decode(bytes.subarray(start, end))),
    text: () => out.join(''),
  };
}

function chunk(
  text: string,
  completed: number,
  isCut: boolean = completed === 0,
): Parameters<ReplyOrder<string>['accept']>[1] {
  const bytes = toBytes(text);
  return { bytes, start: 0, end: bytes.length, completed, isCut };
}

test('buffers later sources and local replies behind an earlier source', () => {
  const order = new ReplyOrder<string>();
  const out = collector();
  order.expect('x', 2);
  order.pushLocal(toBytes('[local]'));
  order.expect('y', 1);
  order.accept('y', chunk('y1', 1), out);
  expect(out.text()).toBe('');
  order.accept('x', chunk('x1', 1), out);
  expect(out.text()).toBe('x1');
  order.accept('x', chunk('x2', 1), out);
  expect(out.text()).toBe('x1x2[local]y1');
  expect(order.isEmpty).toBe(true);
});

test('streams partial replies of the head segment and buffers the others', () => {
  const order = new ReplyOrder<string>();
  const out = collector();
  order.expect('x', 1);
  order.expect('y', 1);
  order.accept('y', chunk('Y', 0), out);
  order.accept('x', chunk('X', 0), out);
  expect(out.text()).toBe('X');
  order.accept('y', chunk('Y', 1), out);
  order.accept('x', chunk('X', 1), out);
  expect(out.text()).toBe('XXYY');
});

test('reports whether the output ends in the middle of a reply', () => {
  const order = new ReplyOrder<string>();
  const out = collector();
  order.begin('x', 2, true);
  expect(order.isCut).toBe(true);
  order.expect('y', 1);
  order.accept('y', chunk('Y', 0), out);
  order.accept('x', chunk('1', 1), out);
  expect(order.isCut).toBe(false);
  order.accept('x', chunk('2', 1), out);
  expect(out.text()).toBe('12Y');
  expect(order.isCut).toBe(true);
  order.accept('y', chunk('Y', 1), out);
  expect(order.isCut).toBe(false);
});

test('keeps a push frame in position among the replies of its source', () => {
  const order = new ReplyOrder<string>();
  const out = collector();
  order.begin('x', 1, false);
  order.expect('y', 1);
  order.pushBehind('y', toBytes('<early>'), out);
  order.accept('y', chunk('Y', 1), out);
  order.pushBehind('y', toBytes('<late>'), out);
  order.pushBehind('x', toBytes('<x>'), out);
  order.pushBehind('z', toBytes('<z>'), out);
  expect(out.text()).toBe('<x><z>');
  order.accept('x', chunk('X', 0), out);
  order.pushBehind('z', toBytes('<cut>'), out);
  expect(out.text()).toBe('<x><z>X');
  order.accept('x', chunk('X', 1), out);
  expect(out.text()).toBe('<x><z>XX<early>Y<late><cut>');
  order.pushBehind('y', toBytes('<end>'), out);
  expect(out.text()).toBe('<x><z>XX<early>Y<late><cut><end>');
  expect(order.bufferedBytes).toBe(0);
});

test('throws on an unexpected reply', () => {
  const order = new ReplyOrder<string>();
  order.expect('x', 1);
  expect(() => order.accept('y', chunk('y', 1), collector())).toThrow('unexpected reply');
  expect(() => order.accept('x', chunk('xx', 2), collector())).toThrow('more replies');
});

test('emits replies in request order for any interleaving', () => {
  const plan = fc.array(fc.constantFrom('x', 'y', 'z', 'local'), { minLength: 1, maxLength: 60 });
  fc.assert(
    fc.property(plan, fc.array(fc.nat(2), { minLength: 1 }), (places, picks) => {
      const order = new ReplyOrder<string>();
      const out = collector();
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
        order.accept(source, chunk(text, 1), out);
        left--;
      }
      if (places.some((place) => place !== 'local')) {
        expect(out.text()).toBe(places.map((_, i) => `${i};`).join(''));
      }
    }),
  );
});

test('takes linear time when many replies wait behind a late one', () => {
  const order = new ReplyOrder<string>();
  const count = 150_000;
  for (let i = 0; i < count; i++) {
    order.expect('slow', 1);
    order.expect('fast', 1);
  }
  const bytes = Uint8Array.of(1);
  let emitted = 0;
  const output: DueOutput = {
    onDue: () => {
      emitted++;
    },
  };
  for (let i = 0; i < count; i++) {
    order.accept('fast', { bytes, start: 0, end: 1, completed: 1, isCut: false }, output);
  }
  expect(emitted).toBe(0);
  expect(order.bufferedBytes).toBeGreaterThan(count);
  for (let i = 0; i < count; i++) {
    order.accept('slow', { bytes, start: 0, end: 1, completed: 1, isCut: false }, output);
  }
  expect([emitted, order.bufferedBytes, order.isEmpty]).toEqual([2 * count, 0, true]);
});

test('reassigns the last replies of a source without changing their order', () => {
  const order = new ReplyOrder<string>();
  const out = collector();
  order.expect('x', 2);
  order.expect('y', 1);
  order.expect('x', 3);
  order.pushLocal(toBytes('[local]'));
  // x keeps the first of its five replies. The second moves to y, behind y's pending replies.
  const knownCount = order.reassign('x', ['y', toBytes('[moved]'), 'x', 'z'], out);
  expect(knownCount).toBe(1);
  order.expect('y', 1);
  order.accept('y', chunk('(y1)', 1), out);
  order.accept('y', chunk('(x2)', 1), out);
  order.accept('z', chunk('(x5)', 1), out);
  order.accept('y', chunk('(y2)', 1), out);
  expect(out.text()).toBe('');
  order.accept('x', chunk('(x1)', 1), out);
  expect(out.text()).toBe('(x1)(x2)(y1)[moved]');
  order.accept('x', chunk('(x4)', 1), out);
  expect(out.text()).toBe('(x1)(x2)(y1)[moved](x4)(x5)[local](y2)');
  expect([order.isEmpty, order.bufferedBytes]).toEqual([true, 0]);
});

import { Buffer } from 'node:buffer';
import { buildDump, readDumpElements } from '@undermoon/replication-stream';
import { encodeCommand } from '@undermoon/resp';
import { KeyPlacement } from '@undermoon/slots';
import { expect, it } from 'vitest';
import { MoveResolver, type DumpedValue } from './move-resolver.ts';

const TEMPORARY = 'undermoon:moving:1:{a}';

function toValue(text: string): DumpedValue {
  const [kind, ...elements] = text.split(' ');
  const payload = buildDump(
    kind === 'set' ? 'set' : 'list',
    elements.map((one) => Buffer.from(one)),
  );
  return { payload, expiresAt: -1 };
}

/** Resolves one journal entry among some keys, each a kind followed by its elements. */
function resolve(entry: string, keys: Record<string, string>, origin = 'file') {
  const field = encodeCommand(entry.replace('$', TEMPORARY).split(' '));
  // A hash with one field, whose length takes two bytes.
  const payload = Buffer.concat([Buffer.of(4, 1, 0x40, field.length), field, Buffer.of(1, 0x31)]);
  const { $: moved = '', ...others } = keys;
  const internal = { origin: 'file', database: 0 };
  const resolver = new MoveResolver(
    [
      { ...internal, key: 'undermoon:journal:{0}', value: { payload, expiresAt: -1 } },
      { ...internal, key: TEMPORARY, value: toValue(moved) },
    ],
    new KeyPlacement([]),
    () => true,
  );
  for (const [key, text] of Object.entries(others))
    resolver.hold(origin, { database: 0, key }, () => toValue(text));
  const result = resolver.finish();
  const written = result.keys.map(
    ({ key, payload: dump }) => `${key}=${readDumpElements(dump)?.elements.join()}`,
  );
  return [...written, ...result.leftOut.map(({ key }) => `-${key}`)];
}

it.each([
  ['element a b $ LEFT', { $: 'list 1', a: 'list 2' }, ['a=1,2']],
  ['element a b $ right', { $: 'list 1', a: 'list 2' }, ['a=2,1']],
  ['element a b $ LEFT', { $: 'list 1' }, ['a=1']],
  ['element a b $ LEFT', { $: 'list 1', a: 'set 2' }, ['a=2', 'b=1']],
  ['member a b $ 1', { $: 'set 1', a: 'set 1 2' }, ['a=1,2']],
  ['value a b $ ', { $: 'list 1', b: 'list 2' }, ['a=1']],
  ['value a b $ ', { $: 'list 1', a: 'list 2' }, ['a=2', 'b=1']],
  ['value a b $ ', { $: 'list 1', a: 'list 2', b: 'list 3' }, ['a=2', `-${TEMPORARY}`]],
  ['copy a a $ ', { $: 'list 1', a: 'list 2' }, []],
])('resolves "%s" among %j', (entry, keys, expected) => {
  expect(resolve(entry, keys)).toEqual(expected);
});

it.each([
  'value a b victim ',
  'value undermoon:journal:{a} b $ ',
  'value a undermoon:imports $ ',
  'value other-slot b $ ',
  'steal a b $ ',
  'value a b $',
])('writes nothing for the forged entry "%s"', (entry) => {
  expect(resolve(entry, { $: 'list 1' })).toEqual(['-undermoon:journal:{0}', `-${TEMPORARY}`]);
});

it('does not add to the key of another source', () => {
  expect(resolve('element a a $ LEFT', { $: 'list 1', a: 'list 2' }, 'other')).toEqual([
    `-${TEMPORARY}`,
  ]);
});

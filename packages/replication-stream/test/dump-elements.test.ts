import { Buffer } from 'node:buffer';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { buildDump, readDumpElements } from '../src/index.ts';

const MANY = Array.from({ length: 2000 }, (_, i) => `element ${i}`);
const READS = { list: ['LRANGE', 'key', '0', '-1'], set: ['SMEMBERS', 'key'] } as const;

it('decodes each encoding of a list, a set and a hash, and builds payloads that a server accepts', async () => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server.address);
  for (const [kind, command, elements] of [
    ['list', 'RPUSH', ['1', '-5000', 'x'.repeat(20_000), ...MANY]],
    ['set', 'SADD', ['1', '-2']],
    ['set', 'SADD', ['1', '9007199254740993']],
    ['set', 'SADD', ['1', 'a']],
    ['set', 'SADD', MANY],
    ['hash', 'HSET', ['a', '1']],
    ['hash', 'HSET', MANY],
  ] as const) {
    const normalize = (items: readonly unknown[]): string[] =>
      kind === 'list' ? items.map(String) : items.map(String).toSorted();
    await client.command('DEL', 'key');
    await client.command(command, 'key', ...elements);
    const dump = await client.command('DUMP', 'key');
    const payload = dump.type === 'bulk' ? dump.value : Buffer.alloc(0);
    const decoded = readDumpElements(payload)!;
    expect([decoded.kind, normalize(decoded.elements)]).toEqual([kind, normalize(elements)]);
    expect(readDumpElements(payload.subarray(0, 4))).toBeNull();
    if (kind === 'hash') continue;
    const restored = await client.command(
      'RESTORE',
      'key',
      '0',
      buildDump(kind, decoded.elements),
      'REPLACE',
    );
    const actual = getReplyItems(await client.command(...READS[kind])).map(getReplyText);
    expect([getReplyText(restored), normalize(actual)]).toEqual(['OK', normalize(elements)]);
  }
});

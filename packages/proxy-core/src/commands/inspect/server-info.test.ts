import { Buffer } from 'node:buffer';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { InfoMerger } from './server-info.ts';

function reply(lines: string): Buffer {
  const text = `# Test\r\n${lines.replaceAll(' ', '\r\n')}\r\n`;
  return Buffer.from(`$${text.length}\r\n${text}\r\n`);
}

test.each([
  [
    'db0:keys=3,expires=1,avg_ttl=1000',
    'db0:keys=10,expires=3,avg_ttl=2000',
    'keys=13,expires=4,avg_ttl=1750',
  ],
  [
    'cmdstat_get:calls=1,usec=4,usec_per_call=4.00',
    'cmdstat_get:calls=3,usec=24,usec_per_call=8.00',
    'calls=4,usec=28,usec_per_call=7.00',
  ],
  [
    'latency_percentiles_usec_get:p50=1.5,p99.9=2',
    'latency_percentiles_usec_get:p50=1,p99.9=9.003',
    'p50=1.50,p99.9=9.00',
  ],
  ['errorstat_ERR:count=1', 'errorstat_ERR:count=2', 'count=3'],
  ['keyspace_hits:5', 'keyspace_hits:6', '11'],
  ['mem_fragmentation_ratio:1.25', 'mem_fragmentation_ratio:1.5', '1.50'],
  ['rdb_last_bgsave_status:ok', 'rdb_last_bgsave_status:err', 'err'],
  ['loading:1', 'loading:0', '0'],
  ['loading:1', 'loading:1', '1'],
  ['number_of_libraries:2', 'number_of_libraries:2', '2'],
  ['tracking_total_prefixes:1', 'tracking_total_prefixes:1', '1'],
  ['maxmemory:5', 'maxmemory:7', '12'],
  ['maxmemory:5', 'maxmemory:0', '0'],
  ['maxmemory_policy:noeviction', 'maxmemory_policy:allkeys-lru', 'allkeys-lru'],
  ['used_memory_human:1M used_memory:1048576', 'used_memory_human:1M used_memory:1048576', '2.00M'],
  ['db0:keys=3,expires=1,avg_ttl=1000', '', 'keys=3,expires=1,avg_ttl=1000'],
])('%s and %s', (first, second, expected) => {
  const [field] = new InfoMerger().merge([reply(first), Buffer.from('-ERR no\r\n'), reply(second)]);
  expect(field).toEqual([`Test.${first.slice(0, first.indexOf(':'))}`, expected]);
});

test('a merge does not depend on the earlier ones', async () => {
  const line = fc.oneof(
    fc.constantFrom('# One', '# Two', '', '-ERR no'),
    fc
      .tuple(fc.constantFrom('a', 'b', 'a_human'), fc.constantFrom('0', '1', '2097152'))
      .map((parts) => parts.join(':')),
  );
  const text = fc.array(line, { maxLength: 5 }).map((lines) => ['# One', ...lines].join('\r\n'));
  const replies = fc.array(
    text.map((each) => Buffer.from(each)),
    { maxLength: 3 },
  );
  await fc.assert(
    fc.property(fc.array(replies, { minLength: 10 }), (rounds) => {
      const merger = new InfoMerger();
      for (const round of rounds)
        expect(merger.merge(round)).toEqual(new InfoMerger().merge(round));
    }),
  );
});

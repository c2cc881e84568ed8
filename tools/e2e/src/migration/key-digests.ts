import { encodeCommand } from '@undermoon/resp';
import { keySlot, RawClient } from '@undermoon/testkit';
import { type MigrationTestbed, textOfReply } from './migration-testbed.ts';

const BATCH = 500;

/**
 * Lua script that writes values of all types, a third of them with a long TTL. Strings are incompressible, because
 * schedules count the transferred bytes and DUMP compresses repetitive data.
 */
const FILL = `
local noise = ''
while #noise < tonumber(ARGV[4]) do noise = noise .. redis.sha1hex(#noise) end
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local key = ARGV[3] .. i
  local kind = i % 8
  if kind == 0 then redis.call('SET', key, noise .. i)
  elseif kind == 1 then redis.call('HSET', key, 'a', i, 'b', 'text')
  elseif kind == 2 then redis.call('RPUSH', key, 'a', i, 'c')
  elseif kind == 3 then redis.call('SADD', key, 1, i, 3)
  elseif kind == 4 then redis.call('ZADD', key, 1.5, 'a', i, 'b')
  elseif kind == 5 then redis.call('XADD', key, '1-1', 'field', i)
  elseif kind == 6 then redis.call('SETBIT', key, i % 1000, 1)
  else redis.call('PFADD', key, i, 'b', 'c') end
  if i % 3 == 0 then redis.call('PEXPIREAT', key, ARGV[5] + i) end
end`;
const EXPIRY_MS = 7_200_000;
const STRING_BYTES = 4096;

/** Writes `count` keys of all types directly to a proxy's Redis server. */
export async function fillServer(
  testbed: MigrationTestbed,
  index: number,
  { name, count }: { readonly name: string; readonly count: number },
): Promise<void> {
  const expiry = `${Date.now() + EXPIRY_MS}`;
  for (let from = 0; from < count; from += BATCH) {
    const to = `${Math.min(from + BATCH, count) - 1}`;
    const args = [`${from}`, to, name, `${STRING_BYTES}`, expiry];
    const reply = await testbed.queryServer(index, 'EVAL', FILL, '0', ...args);
    if (reply.type === 'error') throw new Error(reply.value);
  }
}

/** Returns the value digest and expiry time of each key in the selected slots of a proxy's Redis server. */
export async function fetchDigests(
  testbed: MigrationTestbed,
  index: number,
  isCounted: (slot: number) => boolean,
): Promise<ReadonlyMap<string, string>> {
  await using client = await RawClient.connect(testbed.node(index).redis.address);
  const listed = await client.command('KEYS', '*');
  const keys = listed.type === 'array' ? listed.items.map(textOfReply) : [];
  const counted = keys.filter((key) => isCounted(keySlot(key, 'latin1')));
  const digests = new Map<string, string>();
  for (let from = 0; from < counted.length; from += BATCH) {
    const batch = counted.slice(from, from + BATCH);
    const commands = batch.flatMap((key) => {
      const bytes = Buffer.from(key, 'latin1');
      return [
        encodeCommand(['DEBUG', 'DIGEST-VALUE', bytes]),
        encodeCommand(['PEXPIRETIME', bytes]),
      ];
    });
    await client.send(Buffer.concat(commands));
    const replies = await client.replies(commands.length);
    for (const [at, key] of batch.entries()) {
      const [digest] = replies[2 * at]?.type === 'array' ? toStrings(replies[2 * at]) : [];
      const expiry = replies[2 * at + 1];
      digests.set(key, `${digest} ${expiry === undefined ? '' : textOfReply(expiry)}`);
    }
  }
  return digests;
}

/** Throws unless every entry of `expected` is unchanged in `found`. */
export function assertUnchanged(
  expected: ReadonlyMap<string, string>,
  found: ReadonlyMap<string, string>,
): void {
  const wrong = [...expected].filter(([key, digest]) => found.get(key) !== digest);
  const [first] = wrong;
  if (first === undefined) return;
  const [key, digest] = first;
  throw new Error(
    `${wrong.length} of ${expected.size} keys differ, for example ${JSON.stringify(key)}: ${found.get(key) ?? 'missing'}, was ${digest}`,
  );
}

function toStrings(reply: Awaited<ReturnType<RawClient['command']>> | undefined): string[] {
  return reply?.type === 'array' ? reply.items.map(textOfReply) : [];
}

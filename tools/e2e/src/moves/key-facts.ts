import { encodeCommand } from '@undermoon/resp';
import { keySlot, RawClient } from '@undermoon/testkit';
import { type MoveField, textOfReply } from './move-field.ts';

const BATCH = 500;

/**
 * Values of all types in a quarter of the slots each, some of which expire in hours. The strings are noise: schedules count the
 * bytes of a copy, and DUMP would pack a repeated letter into next to nothing.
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

/** Writes keys 0 to `count` of all types to the server of a proxy. */
export async function fillServer(
  field: MoveField,
  index: number,
  { name, count }: { readonly name: string; readonly count: number },
): Promise<void> {
  const expiry = `${Date.now() + EXPIRY_MS}`;
  for (let from = 0; from < count; from += BATCH) {
    const to = `${Math.min(from + BATCH, count) - 1}`;
    const words = [`${from}`, to, name, `${STRING_BYTES}`, expiry];
    const reply = await field.askServer(index, 'EVAL', FILL, '0', ...words);
    if (reply.type === 'error') throw new Error(reply.value);
  }
}

/** What the server of a proxy has in these slots: a digest of each value, and when it expires. */
export async function factsOf(
  field: MoveField,
  index: number,
  isCounted: (slot: number) => boolean,
): Promise<ReadonlyMap<string, string>> {
  await using client = await RawClient.connect(field.station(index).redis.address);
  const listed = await client.command('KEYS', '*');
  const keys = listed.type === 'array' ? listed.items.map(textOfReply) : [];
  const counted = keys.filter((key) => isCounted(keySlot(key, 'latin1')));
  const facts = new Map<string, string>();
  for (let from = 0; from < counted.length; from += BATCH) {
    const batch = counted.slice(from, from + BATCH);
    const questions = batch.flatMap((key) => {
      const bytes = Buffer.from(key, 'latin1');
      return [
        encodeCommand(['DEBUG', 'DIGEST-VALUE', bytes]),
        encodeCommand(['PEXPIRETIME', bytes]),
      ];
    });
    await client.send(Buffer.concat(questions));
    const replies = await client.replies(questions.length);
    for (const [at, key] of batch.entries()) {
      const [digest] = replies[2 * at]?.type === 'array' ? arrayOf(replies[2 * at]) : [];
      const expiry = replies[2 * at + 1];
      facts.set(key, `${digest} ${expiry === undefined ? '' : textOfReply(expiry)}`);
    }
  }
  return facts;
}

/** Throws unless the second has all that the first has, as it was. */
export function requireSame(
  expected: ReadonlyMap<string, string>,
  found: ReadonlyMap<string, string>,
): void {
  const wrong = [...expected].filter(([key, fact]) => found.get(key) !== fact);
  const [first] = wrong;
  if (first === undefined) return;
  const [key, fact] = first;
  throw new Error(
    `${wrong.length} of ${expected.size} keys are not as they were, such as ${JSON.stringify(key)}: ${found.get(key) ?? 'missing'}, was ${fact}`,
  );
}

function arrayOf(reply: Awaited<ReturnType<RawClient['command']>> | undefined): string[] {
  return reply?.type === 'array' ? reply.items.map(textOfReply) : [];
}

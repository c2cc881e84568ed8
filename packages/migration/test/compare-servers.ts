import { encodeCommand, getReplyText, type RespValue } from '@undermoon/resp';
import type { RawClient } from '@undermoon/testkit';

const PAGE = 500;

/** Scans the server for all keys that match the filter. */
export async function scanKeys(
  client: RawClient,
  isIncluded: (key: string) => boolean = () => true,
): Promise<Set<string>> {
  const keys = new Set<string>();
  let cursor = '0';
  do {
    const page = await client.command('SCAN', cursor, 'COUNT', '1000');
    if (page.type !== 'array') throw new Error(`SCAN returned ${page.type}`);
    const [next, list] = page.items;
    cursor = next === undefined ? '0' : (getReplyText(next) ?? '0');
    for (const key of list?.type === 'array' ? list.items : []) {
      const text = getReplyText(key) ?? '';
      if (isIncluded(text)) keys.add(text);
    }
  } while (cursor !== '0');
  client.forgetReceived();
  return keys;
}

/** Describes the keys whose value or expiry differs between two servers. Requires the DEBUG command. */
export async function findDifferences(
  left: RawClient,
  right: RawClient,
  keys: ReadonlySet<string>,
): Promise<string[]> {
  const found: string[] = [];
  const all = [...keys];
  for (let at = 0; at < all.length; at += PAGE) {
    const page = all.slice(at, at + PAGE);
    const [ours, theirs] = await Promise.all([digests(left, page), digests(right, page)]);
    for (const [index, key] of page.entries()) {
      if (ours[index] === theirs[index]) continue;
      // The key may have expired between the two reads.
      const [again] = await digests(left, [key]);
      const [other] = await digests(right, [key]);
      if (again !== other) found.push(`${key}: ${again} and ${other}`);
    }
  }
  return found;
}

async function digests(client: RawClient, keys: readonly string[]): Promise<string[]> {
  const commands = keys.flatMap((key) => [
    // PEXPIRETIME deletes an expired key, which DEBUG DIGEST-VALUE would still see.
    encodeCommand(['PEXPIRETIME', key]),
    encodeCommand(['DEBUG', 'DIGEST-VALUE', key]),
  ]);
  const replies = client.replies(commands.length);
  await client.send(Buffer.concat(commands));
  const values = await replies;
  client.forgetReceived();
  const text = (value: RespValue | undefined): string => JSON.stringify(value ?? null);
  return keys.map((_, index) => `${text(values[2 * index])} ${text(values[2 * index + 1])}`);
}

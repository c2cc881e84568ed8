// Commands that read several keys and are for one server, such as SINTERSTORE. Values at other servers are first copied
// to second keys in the slot of the first key, which vanish by themselves should the proxy end meanwhile. The command is
// atomic there, but the values are those of different moments.
import { randomBytes } from 'node:crypto';
import { COMMAND_ID } from '@undermoon/commands';
import { keySlot } from '@undermoon/slots';
import { keyInSlotOf } from './key-in-slot.ts';
import { isError, isUnreachable, REPLY_OK } from '../../protocol/replies.ts';
import { areTogether } from '../../forwarding/shard-slots.ts';
import type { Client } from '../../request/proxy-context.ts';
import { answerWith, ask, restoreFrom } from './ask-server.ts';

/** How long a copy exists if nobody removes it. */
const COPY_MS = 60_000;

/** None of them writes to another key than that of `writtenFirst`, or names keys in its reply. */
export const GATHERS: ReadonlySet<number> = new Set([
  COMMAND_ID.BITOP,
  COMMAND_ID.GEORADIUS,
  COMMAND_ID.GEORADIUSBYMEMBER,
  COMMAND_ID.GEOSEARCHSTORE,
  COMMAND_ID.LCS,
  COMMAND_ID.PFCOUNT,
  COMMAND_ID.PFMERGE,
  COMMAND_ID.SDIFF,
  COMMAND_ID.SDIFFSTORE,
  COMMAND_ID.SINTER,
  COMMAND_ID.SINTERCARD,
  COMMAND_ID.SINTERSTORE,
  COMMAND_ID.SUNION,
  COMMAND_ID.SUNIONSTORE,
  COMMAND_ID.ZDIFF,
  COMMAND_ID.ZDIFFSTORE,
  COMMAND_ID.ZINTER,
  COMMAND_ID.ZINTERCARD,
  COMMAND_ID.ZINTERSTORE,
  COMMAND_ID.ZRANGESTORE,
  COMMAND_ID.ZUNION,
  COMMAND_ID.ZUNIONSTORE,
]);

/** GEORADIUS … STORE writes to the key after its last option, all others to their first key. */
function writtenFirst(id: number, places: readonly number[]): readonly number[] {
  const isLast = id === COMMAND_ID.GEORADIUS || id === COMMAND_ID.GEORADIUSBYMEMBER;
  return isLast ? places.toSorted((a, b) => b - a) : places;
}

/** Runs a command on keys in several slots. `keys`: which words are keys. False: it cannot be done for these keys. */
export function gatherAcross(
  client: Client,
  id: number,
  words: readonly Buffer[],
  keys: readonly number[],
): boolean {
  const places = writtenFirst(id, keys);
  const home = words[places[0] ?? 1] ?? Buffer.alloc(0);
  const copies = copiesFor(client, home, words, places);
  if (copies === null) return false;
  answerWith(client, gatherByRoutes(client, { home, words, places }, copies));
  return true;
}

/** The names of the copies that have to be made, by the places of their keys. Null: there is no such name. */
function copiesFor(
  { context }: Client,
  home: Buffer,
  words: readonly Buffer[],
  places: readonly number[],
): ReadonlyMap<number, Buffer> | null {
  const { table } = context;
  const slotOf = (key: Buffer): number => keySlot(key, 0, key.length);
  const homeSlot = slotOf(home);
  const slots = places.map((place) => slotOf(words[place] ?? home));
  // Other proxies accept keys of one slot at a time.
  const isNative = areTogether(context, slots) && (table.slots[homeSlot] ?? -1) < table.peerStart;
  const copies = new Map<number, Buffer>();
  for (const [i, place] of places.entries()) {
    if (isNative || slots[i] === homeSlot) continue;
    const copy = keyInSlotOf(home, `undermoon:reading:${randomBytes(8).toString('hex')}`);
    if (copy === null) return null;
    copies.set(place, copy);
  }
  return copies;
}

async function gatherByRoutes(
  client: Client,
  command: {
    readonly home: Buffer;
    readonly words: readonly Buffer[];
    readonly places: readonly number[];
  },
  copies: ReadonlyMap<number, Buffer>,
): Promise<Buffer> {
  const { home, words, places } = command;
  const { table } = client.context;
  const reply = await gather(client, home, words, copies);
  // While it waited for the one server that had all keys, they may have moved apart.
  const isUnsent = copies.size === 0 && isUnreachable(reply);
  if (!isUnsent || client.context.table === table) return reply;
  const nextCopies = copiesFor(client, home, words, places);
  return nextCopies === null ? reply : gatherByRoutes(client, command, nextCopies);
}

async function gather(
  client: Client,
  home: Buffer,
  words: readonly Buffer[],
  copies: ReadonlyMap<number, Buffer>,
): Promise<Buffer> {
  const copied = await Promise.all(
    [...copies].map(([place, copy]) =>
      restoreFrom(client, words[place] ?? copy, copy, { isReplacing: true, ttlMs: COPY_MS }),
    ),
  );
  const failure = copied.find((reply) => isError(reply));
  const reply =
    failure ??
    (await ask(
      client,
      home,
      words.map((word, place) => copies.get(place) ?? word),
    ));
  const made = [...copies.values()].filter((_, i) => copied[i]?.equals(REPLY_OK) === true);
  if (made.length > 0) await ask(client, home, ['UNLINK', ...made]);
  return reply;
}

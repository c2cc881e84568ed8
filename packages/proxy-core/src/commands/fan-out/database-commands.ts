import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { isInSpace, SPACES_PREFIX } from '../../protocol/key-space.ts';
import { keyInSpace } from '../../protocol/reply-in-space.ts';
import { elementsOf, textIn } from '../../protocol/split-command.ts';
import { isError, REPLY_OK, REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { Client } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';
import { answerWith, askEach, pause } from './ask-server.ts';
import { planOnAll } from './fan-out-commands.ts';
import { repliesTo } from './fan-out-call.ts';

const KEYS_PER_PAGE = '1000';
/** RANDOMKEY looks for so many keys to choose from. */
const RANDOM_AMONG = 100;
const HELD_PAUSE_MS = 5;
/** Keys that commands need for a moment, perhaps those of a client in another database. */
const TEMPORARY = /^undermoon:(?:moving|reading):/;

/** Commands about all keys of one database, which the servers would carry out for all databases at once. */
const ABOUT_ONE: ReadonlyMap<number, (client: Client) => Promise<Buffer>> = new Map([
  [COMMAND_ID.DBSIZE, sizeOf],
  [COMMAND_ID.FLUSHDB, empty],
  [COMMAND_ID.RANDOMKEY, anyKeyOf],
]);

export function isAboutOneDatabase(id: number): boolean {
  return ABOUT_ONE.has(id);
}

/** Runs such a command by reading through the keys of all servers. */
export function runInDatabase(client: Client, id: number, args: readonly Buffer[]): void {
  const run = ABOUT_ONE.get(id);
  const isKnown = args.length === 1 || /^a?sync$/i.test(String(args[1]));
  if (run === undefined || !isKnown) client.reply(REPLY_SYNTAX);
  else answerWith(client, run(client));
}

async function sizeOf(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  let count = 0;
  const error = await eachPage(client, keyPrefix === '' ? SPACES_PREFIX : keyPrefix, (keys) => {
    count += keys.length;
  });
  if (error !== null) return error;
  if (keyPrefix !== '') return written(client, (writer) => writer.integer(count));
  const all = await askAll(client, COMMAND_ID.DBSIZE, ['DBSIZE']);
  if (isError(all)) return all;
  return written(client, (writer) =>
    writer.integer(Math.max(0, Number(all.toString('latin1', 1)) - count)),
  );
}

async function empty(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  const isOwn = (key: Buffer): boolean =>
    isInSpace(key, keyPrefix) && !TEMPORARY.test(key.toString('latin1'));
  const error = await eachPage(client, keyPrefix, (keys) =>
    unlink(client, keys.map(textIn).filter(isOwn)),
  );
  return error ?? REPLY_OK;
}

/** One of the first keys that are found: of a small database any. */
async function anyKeyOf(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  const found: Buffer[] = [];
  const end = await eachPage(client, keyPrefix, (keys) => {
    found.push(...keys.filter((key) => isInSpace(textIn(key), keyPrefix)));
    return found.length < RANDOM_AMONG ? null : REPLY_OK;
  });
  const key = found[client.context.loop.nextTurn() % found.length];
  if (key !== undefined) return keyInSpace(key, keyPrefix);
  return end ?? written(client, (writer) => writer.null());
}

/**
 * Gives all keys that begin with `prefix` to `take`, in the form of replies, page by page. Ends with an error, or with what
 * `take` returns; null: every key was seen.
 */
async function eachPage(
  client: Client,
  prefix: string,
  take: (keys: readonly Buffer[]) => Promise<Buffer | null> | Buffer | null | void,
): Promise<Buffer | null> {
  const options = ['MATCH', `${prefix}*`, 'COUNT', KEYS_PER_PAGE];
  let cursor = '0';
  do {
    const page = await askAll(client, COMMAND_ID.SCAN, ['SCAN', cursor, ...options]);
    if (isError(page)) return page;
    const [next, keys] = elementsOf(page);
    cursor = next === undefined ? '0' : String(textIn(next));
    const end = keys === undefined ? null : await take(elementsOf(keys));
    if (end instanceof Buffer) return end;
  } while (cursor !== '0' && !client.isClosed);
  return null;
}

async function askAll(client: Client, id: number, words: readonly string[]): Promise<Buffer> {
  // While slots are held, it is not known which server has their keys.
  while (client.context.slots !== client.context.table.slots) await pause(client, HELD_PAUSE_MS);
  const plan = planOnAll(
    client,
    id,
    words.map((word) => Buffer.from(word)),
  );
  if (Buffer.isBuffer(plan)) return plan;
  return plan.merge(plan.parts, await repliesTo(client, plan.parts));
}

async function unlink(client: Client, keys: readonly Buffer[]): Promise<Buffer | null> {
  if (keys.length === 0) return null;
  // Another proxy takes keys of one slot at a time.
  const bySlot = new Map<number, Buffer[]>();
  for (const key of keys) {
    const slot = keySlot(key, 0, key.length);
    const others = bySlot.get(slot);
    if (others === undefined) bySlot.set(slot, [key]);
    else others.push(key);
  }
  const groups = [...bySlot.values()];
  const firstKeys = groups.flatMap((group) => group.slice(0, 1));
  const commands = groups.map((group) => encodeCommand(['UNLINK', ...group]));
  for (;;) {
    const replies = await askEach(client, firstKeys, commands);
    if (replies !== 'held') return replies.find((reply) => isError(reply)) ?? null;
    await pause(client, HELD_PAUSE_MS);
  }
}

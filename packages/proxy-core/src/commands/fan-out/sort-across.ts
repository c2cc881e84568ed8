// SORT with BY and GET patterns, which may lead to keys at any server. The elements and what the patterns lead to are
// read one after the other, so the result need not be as of one moment.
import { randomBytes } from 'node:crypto';
import { COMMAND_ID } from '@undermoon/commands';
import { elementsOf, textIn } from '../../protocol/split-command.ts';
import { keyInSlotOf } from './key-in-slot.ts';
import { parseSort, placeOf, sortElements, type SortRequest } from './sort-elements.ts';
import { errorReply, REPLY_OK, REPLY_SYNTAX, isError } from '../../protocol/replies.ts';
import { isReservedKey } from '../../protocol/reserved-names.ts';
import type { Client } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';
import { answerWith, ask } from './ask-server.ts';

/** Each of them costs a question for each pattern. */
const ELEMENTS_MAX = 50_000;
const TOO_MANY = errorReply(
  `ERR SORT with patterns is for up to ${ELEMENTS_MAX} elements here, as they may lead to other servers`,
);
const SELF = Buffer.from('#');

/** A reply that ends the command. */
class Failure {
  readonly reply: Buffer;

  constructor(reply: Buffer) {
    this.reply = reply;
  }
}

/** Runs SORT or SORT_RO. `words`: the whole command. */
export function sortAcross(client: Client, id: number, words: readonly Buffer[]): void {
  const [, key = SELF, ...options] = words;
  const request = parseSort(options);
  if (!request.ok) client.reply(errorReply(`ERR ${request.message}`));
  else if (id === COMMAND_ID.SORT_RO && request.value.store !== null) client.reply(REPLY_SYNTAX);
  else answerWith(client, sort(client, key, request.value));
}

async function sort(client: Client, key: Buffer, request: SortRequest): Promise<Buffer> {
  const sorted = await sortedElements(client, key, request);
  if (sorted instanceof Failure) return sorted.reply;
  const { gets, store } = request;
  const patterns = gets.length === 0 ? [SELF] : gets;
  const found = await lookUp(
    client,
    sorted.flatMap((element) => patterns.map((pattern) => ({ pattern, element }))),
  );
  if (found instanceof Failure) return found.reply;
  if (store !== null) return storeList(client, store, found);
  return written(client, (writer) => {
    writer.array(found.length);
    for (const value of found) {
      if (value === null) writer.null();
      else writer.bulk(value);
    }
  });
}

async function sortedElements(
  client: Client,
  key: Buffer,
  request: SortRequest,
): Promise<readonly Buffer[] | Failure> {
  const { by, offset, count, isDescending, store } = request;
  const isSorted = by === null || by.includes('*');
  // A set has no order, so that a list made of it would be another one each time.
  if (!isSorted && store !== null && String(await ask(client, key, ['TYPE', key])) === '+set\r\n')
    return sortedElements(client, key, { ...request, by: null, isByText: true });
  const limit = isSorted ? [] : ['LIMIT', `${offset}`, `${count}`];
  const order = isSorted || !isDescending ? [] : ['DESC'];
  const reply = await ask(client, key, ['SORT', key, 'BY', 'nosort', ...limit, ...order]);
  if (isError(reply)) return new Failure(reply);
  const elements = elementsOf(reply).map(textIn);
  if (elements.length > ELEMENTS_MAX) return new Failure(TOO_MANY);
  if (!isSorted) return elements;
  const pattern = by ?? SELF;
  const weights = await lookUp(
    client,
    elements.map((element) => ({ pattern, element })),
  );
  if (weights instanceof Failure) return weights;
  const sorted = sortElements(elements, weights, request);
  if (!sorted.ok) return new Failure(errorReply(`ERR ${sorted.message}`));
  return sorted.value.slice(offset, count < 0 ? undefined : offset + count);
}

/** What patterns lead to; null: nothing. */
async function lookUp(
  client: Client,
  asked: readonly { readonly pattern: Buffer; readonly element: Buffer }[],
): Promise<readonly (Buffer | null)[] | Failure> {
  const values = await Promise.all(
    asked.map(async ({ pattern, element }) => {
      if (pattern.equals(SELF)) return element;
      const place = placeOf(pattern, element);
      if (place === null) return null;
      const { key, field } = place;
      // In other databases the pattern has their prefix, which an element cannot escape.
      if (client.session.database === 0 && isReservedKey(key, 0, key.length)) return null;
      const reply = await ask(client, key, field === null ? ['GET', key] : ['HGET', key, field]);
      if (!isError(reply)) return isNull(reply) ? null : textIn(reply);
      return reply.toString('latin1', 0, 11) === '-WRONGTYPE ' ? null : new Failure(reply);
    }),
  );
  const failure = values.find((value) => value instanceof Failure);
  if (failure instanceof Failure) return failure;
  return values.flatMap((value) => (value instanceof Failure ? [] : [value]));
}

/** Replaces a key with a list in one step. */
async function storeList(
  client: Client,
  key: Buffer,
  values: readonly (Buffer | null)[],
): Promise<Buffer> {
  const temporary = keyInSlotOf(key, `undermoon:storing:${randomBytes(8).toString('hex')}`);
  if (values.length === 0 || temporary === null) {
    const deleted = await ask(client, key, ['DEL', key]);
    if (values.length === 0) return isError(deleted) ? deleted : Buffer.from(':0\r\n');
  }
  const made = temporary ?? key;
  const pushed = await ask(client, made, ['RPUSH', made, ...values.map((value) => value ?? '')]);
  if (isError(pushed) || temporary === null) return pushed;
  const renamed = await ask(client, key, ['RENAME', temporary, key]);
  return renamed.equals(REPLY_OK) ? pushed : renamed;
}

function isNull(reply: Buffer): boolean {
  return /^(?:\$-|_)/.test(reply.toString('latin1', 0, 2));
}

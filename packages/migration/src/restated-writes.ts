import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { Replies } from './whole-replies.ts';

const REPLAYABLE_ADD_OPTION = /^(?:NOMKSTREAM|MAXLEN|MINID|LIMIT|KEEPREF|DELREF|ACKED|[=~]|\d.*)$/;

/** A command of words with one byte for each character. `rest`: so many more words, which are encoded already. */
export function frameOf(words: readonly string[], restCount = 0, rest?: Buffer): Buffer {
  let text = `*${words.length + restCount}\r\n`;
  for (const word of words) text += `$${word.length}\r\n${word}\r\n`;
  const head = Buffer.from(text, 'latin1');
  return rest === undefined ? head : Buffer.concat([head, rest]);
}

export function wordsOf(frame: Buffer): string[] {
  const words = new Replies(frame, 0);
  return Array.from({ length: words.header() }, () => words.text());
}

/** Returns the key that a MOVE or COPY in another database writes into database 0, or `null` if there is none. */
export function findKeyWrittenToDatabase0(id: number, frame: Buffer): string | null {
  if (id !== COMMAND_ID.MOVE && id !== COMMAND_ID.COPY) return null;
  const [, key = '', target = '', ...options] = wordsOf(frame);
  if (id === COMMAND_ID.MOVE) return target === '0' ? key : null;
  // The only numeric argument is that of the DB option.
  return options.includes('0') ? target : null;
}

/** The half of a move between lists that takes the element away. Null: the command is no such move. */
export function popOf(id: number, frame: Buffer): { id: number; frame: Buffer } | null {
  if (id !== COMMAND_ID.LMOVE && id !== COMMAND_ID.RPOPLPUSH) return null;
  const [, key = '', , side = 'RIGHT'] = wordsOf(frame);
  const name = side.toUpperCase() === 'LEFT' ? 'LPOP' : 'RPOP';
  return { id: COMMAND_ID[name], frame: frameOf([name, key]) };
}

/**
 * The source passes `MAXLEN ~ 100 LIMIT 10` on as the exact trim that came of it, but may leave the LIMIT in. A server
 * ignores that from its master, and refuses it from anybody else.
 */
export function withoutTrimLimit(id: number, frame: Buffer): Buffer {
  if (id !== COMMAND_ID.XADD && id !== COMMAND_ID.XTRIM) return frame;
  const { head, restCount, restAt } = splitOptions(frame);
  const limit = head.indexOf('LIMIT', 2);
  return limit < 0 ? frame : frameOf(head.toSpliced(limit, 2), restCount, frame.subarray(restAt));
}

/** The options of XADD or XTRIM with their arguments and the new id, in capitals. */
export function trimOptionsOf(frame: Buffer): string[] {
  return splitOptions(frame).head.slice(2);
}

/**
 * Checks whether the destination would execute an XADD of the replication stream as the source did. It would not with
 * IDMP, for example: servers accept that with an explicit ID only from their master, and detect duplicates by their own
 * clock.
 */
export function isReplayableAdd(frame: Buffer): boolean {
  return trimOptionsOf(frame).every((option) => REPLAYABLE_ADD_OPTION.test(option));
}

/** The options end with the id of the new entry, which is the first number that is the argument of none. */
function splitOptions(frame: Buffer): { head: string[]; restCount: number; restAt: number } {
  const words = new Replies(frame, 0);
  const count = words.header();
  const head = [words.text(), words.text()];
  let isArgument = false;
  while (head.length < count) {
    const word = words.text().toUpperCase();
    head.push(word);
    if (!isArgument && /^\d/.test(word)) break;
    isArgument = /^(MAXLEN|MINID|LIMIT|=|~)$/.test(word);
  }
  return { head, restCount: count - head.length, restAt: words.at };
}

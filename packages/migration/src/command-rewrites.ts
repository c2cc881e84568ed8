import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { ReplyReader } from './reply-reader.ts';

const REPLAYABLE_ADD_OPTION = /^(?:NOMKSTREAM|MAXLEN|MINID|LIMIT|KEEPREF|DELREF|ACKED|[=~]|\d.*)$/;

/** Encodes a command from latin1 arguments, followed by `restCount` already encoded arguments in `rest`. */
export function encodeFrame(args: readonly string[], restCount = 0, rest?: Buffer): Buffer {
  let text = `*${args.length + restCount}\r\n`;
  for (const arg of args) text += `$${arg.length}\r\n${arg}\r\n`;
  const head = Buffer.from(text, 'latin1');
  return rest === undefined ? head : Buffer.concat([head, rest]);
}

export function decodeArgs(frame: Buffer): string[] {
  const args = new ReplyReader(frame, 0);
  return Array.from({ length: args.header() }, () => args.text());
}

/** Returns the key that a MOVE or COPY in another database writes into database 0, or `null` if there is none. */
export function findKeyWrittenToDatabase0(id: number, frame: Buffer): string | null {
  if (id !== COMMAND_ID.MOVE && id !== COMMAND_ID.COPY) return null;
  const [, key = '', target = '', ...options] = decodeArgs(frame);
  if (id === COMMAND_ID.MOVE) return target === '0' ? key : null;
  // The only numeric argument is that of the DB option.
  return options.includes('0') ? target : null;
}

/** Returns the pop half of LMOVE or RPOPLPUSH, or `null` for other commands. */
export function toPopCommand(id: number, frame: Buffer): { id: number; frame: Buffer } | null {
  if (id !== COMMAND_ID.LMOVE && id !== COMMAND_ID.RPOPLPUSH) return null;
  const [, key = '', , side = 'RIGHT'] = decodeArgs(frame);
  const name = side.toUpperCase() === 'LEFT' ? 'LPOP' : 'RPOP';
  return { id: COMMAND_ID[name], frame: encodeFrame([name, key]) };
}

/**
 * Removes the LIMIT option from XADD and XTRIM. The source replicates `MAXLEN ~ 100 LIMIT 10` as an exact trim but
 * may keep LIMIT, a combination that servers accept only from their master.
 */
export function withoutTrimLimit(id: number, frame: Buffer): Buffer {
  if (id !== COMMAND_ID.XADD && id !== COMMAND_ID.XTRIM) return frame;
  const { head, restCount, restAt } = splitOptions(frame);
  const limit = head.indexOf('LIMIT', 2);
  return limit < 0
    ? frame
    : encodeFrame(head.toSpliced(limit, 2), restCount, frame.subarray(restAt));
}

/** Returns the options of XADD or XTRIM, including their arguments and the new ID, in upper case. */
export function parseTrimOptions(frame: Buffer): string[] {
  return splitOptions(frame).head.slice(2);
}

/**
 * Checks whether the destination would execute an XADD of the replication stream as the source did. It would not with
 * IDMP, for example: servers accept that with an explicit ID only from their master, and detect duplicates by their own
 * clock.
 */
export function isReplayableAdd(frame: Buffer): boolean {
  return parseTrimOptions(frame).every((option) => REPLAYABLE_ADD_OPTION.test(option));
}

/** The options end at the new entry's ID, which is the first number that is not an option's argument. */
function splitOptions(frame: Buffer): { head: string[]; restCount: number; restAt: number } {
  const args = new ReplyReader(frame, 0);
  const count = args.header();
  const head = [args.text(), args.text()];
  let isArgument = false;
  while (head.length < count) {
    const arg = args.text().toUpperCase();
    head.push(arg);
    if (!isArgument && /^\d/.test(arg)) break;
    isArgument = /^(MAXLEN|MINID|LIMIT|=|~)$/.test(arg);
  }
  return { head, restCount: count - head.length, restAt: args.at };
}

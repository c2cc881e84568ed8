import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { ReplyReader } from '../protocol/reply-reader.ts';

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

/** Returns the key that a MOVE or COPY in another database writes into `database`, or `null` if there is none. */
export function findKeyWrittenToDatabase(
  database: number,
  id: number,
  frame: Buffer,
): string | null {
  if (id !== COMMAND_ID.MOVE && id !== COMMAND_ID.COPY) return null;
  const [, key = '', target = '', ...options] = decodeArgs(frame);
  if (id === COMMAND_ID.MOVE) return target === `${database}` ? key : null;
  // The only numeric argument is that of the DB option.
  return options.includes(`${database}`) ? target : null;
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
 * Translates an XADD of the replication stream into commands that have the same effect on the destination.
 *
 * Servers accept IDMP with an explicit ID only from their master, so the entry and its idempotence record are written
 * separately, as in an AOF.
 * @returns `null` if there are no such commands: for IDMPAUTO, whose record only the server can compute, and for
 * unknown options.
 */
export function translateAdd(frame: Buffer): Buffer[] | null {
  const { head, idempotence, restCount, restAt } = splitOptions(frame);
  const id = head.at(-1) ?? '';
  const options = head.slice(2, -1);
  if (!options.every((option) => REPLAYABLE_ADD_OPTION.test(option))) return null;
  // The source also replicates a duplicate, for which it has generated no ID.
  if (id === '*') return idempotence.length > 0 ? [] : null;
  if (idempotence.length === 0) return [frame];
  if (idempotence.length === 1) return null;
  return [
    encodeFrame(head, restCount, frame.subarray(restAt)),
    encodeFrame(['XIDMPRECORD', head[1] ?? '', ...idempotence, id]),
  ];
}

/**
 * Removes IDMP or IDMPAUTO from an XADD of the replication stream, and LIMIT, so that any client can send it.
 * @returns `null` if it has neither option, and `duplicate` if the master added no entry.
 */
export function withoutIdempotence(frame: Buffer): Buffer | 'duplicate' | null {
  const { head, idempotence, restCount, restAt } = splitOptions(frame);
  if (idempotence.length === 0) return null;
  if (head.at(-1) === '*') return 'duplicate';
  return withoutTrimLimit(COMMAND_ID.XADD, encodeFrame(head, restCount, frame.subarray(restAt)));
}

/** Returns the hash fields that HINCRBY or a command with a FIELDS clause names, or `null` if there are none. */
export function parseFields(frame: Buffer): string[] | null {
  const [name = '', , ...args] = decodeArgs(frame);
  if (/^HINCRBY/i.test(name)) return args.slice(0, 1);
  const at = args.findIndex((arg) => /^FIELDS$/i.test(arg));
  if (at < 0) return null;
  const step = /^HSETEX$/i.test(name) ? 2 : 1;
  const clause = args.slice(at + 2, at + 2 + step * Number(args[at + 1]));
  return clause.length === 0 ? null : clause.filter((_, index) => index % step === 0);
}

/**
 * The options end at the new entry's ID, which is the first number or `*` that is not an option's argument. IDMP and
 * IDMPAUTO are left out of `head`; their arguments are in `idempotence`.
 */
function splitOptions(frame: Buffer): {
  head: string[];
  idempotence: string[];
  restCount: number;
  restAt: number;
} {
  const args = new ReplyReader(frame, 0);
  const count = args.header();
  const head = [args.text(), args.text()];
  let isArgument = false;
  const idempotence: string[] = [];
  let restCount = count - head.length;
  while (restCount > 0) {
    const arg = args.text().toUpperCase();
    restCount -= 1;
    if (arg === 'IDMP' || arg === 'IDMPAUTO') {
      for (let left = arg === 'IDMP' ? 2 : 1; left > 0; left--, restCount--)
        idempotence.push(args.text());
      continue;
    }
    head.push(arg);
    if (!isArgument && /^[\d*]/.test(arg)) break;
    isArgument = /^(MAXLEN|MINID|LIMIT|=|~)$/.test(arg);
  }
  return { head, idempotence, restCount, restAt: args.at };
}

// Copies and deletes the keys that a change of the prefix rules moves. No client uses them meanwhile.
import { Buffer } from 'node:buffer';
import { quoteKey } from '@undermoon/migration/internal';
import { encodeCommand, getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { CodedError } from '@undermoon/runtime';
import { isRejected } from '../../sockets/is-rejected.ts';

/** Values are fetched in groups of about this size, or one by one if they are larger. */
const GROUP_BYTES = 4 * 1024 * 1024;

type Command = readonly (string | Uint8Array)[];

/** `REJECTED` would happen again. */
export class MoveError extends CodedError<'REJECTED' | 'INTERRUPTED'> {}

export interface KeySelection {
  readonly prefixes: readonly string[];
  readonly isSelected: (key: Uint8Array) => boolean;
  /** Is called before each write, and throws if the step is no longer wanted. */
  readonly checkWanted: () => void;
}

/** Replaces the selected keys on `target` by those of `source`, with their times of expiry. */
export async function copyKeys(
  source: RedisControlClient,
  target: RedisControlClient,
  selection: KeySelection,
): Promise<void> {
  for await (const page of scanKeys(source, selection)) {
    const sizes = await sendAll(
      source,
      page.map((key) => ['MEMORY', 'USAGE', key]),
    );
    for (const keys of groupBySize(page, sizes)) {
      const reads = keys.flatMap((key) => [
        ['DUMP', key],
        ['PEXPIRETIME', key],
      ]);
      const replies = await sendAll(source, reads);
      const writes = keys.flatMap((key, i): Command[] => {
        const [dump, time] = replies.slice(2 * i, 2 * i + 2);
        // It may be too large for a number.
        const expiresAtMs = getReplyText(time) ?? '';
        // It has expired since the scan.
        if (dump?.type !== 'bulk' || expiresAtMs === '-2') return [];
        const ttl = expiresAtMs === '-1' ? '0' : expiresAtMs;
        return [['RESTORE', key, ttl, dump.value, 'REPLACE', 'ABSTTL']];
      });
      selection.checkWanted();
      await sendAll(target, writes);
    }
  }
}

export async function deleteKeys(
  server: RedisControlClient,
  selection: KeySelection,
): Promise<void> {
  for await (const page of scanKeys(server, selection)) {
    selection.checkWanted();
    await sendAll(
      server,
      page.map((key) => ['UNLINK', key]),
    );
  }
}

/** The client must not reconnect, because a cursor is valid for one server process only. */
async function* scanKeys(
  server: RedisControlClient,
  { prefixes, isSelected, checkWanted }: KeySelection,
): AsyncGenerator<Uint8Array[]> {
  for (const prefix of prefixes) {
    let cursor = '0';
    do {
      checkWanted();
      const [reply] = await sendAll(server, [
        ['SCAN', cursor, 'MATCH', `${prefix}*`, 'COUNT', '1000'],
      ]);
      const [next, names] = getReplyItems(reply);
      cursor = (next && getReplyText(next)) ?? '';
      const keys = getReplyItems(names).flatMap((name) =>
        name.type === 'bulk' ? [name.value] : [],
      );
      yield keys.filter(isSelected);
    } while (cursor !== '0');
  }
}

function* groupBySize(
  keys: readonly Uint8Array[],
  sizes: readonly RespValue[],
): Generator<Uint8Array[]> {
  let [start, bytes] = [0, 0];
  for (const [index, size] of sizes.entries()) {
    bytes += Number(getReplyText(size) ?? 0);
    if (bytes < GROUP_BYTES && index < sizes.length - 1) continue;
    yield keys.slice(start, index + 1);
    [start, bytes] = [index + 1, 0];
  }
}

/** @throws MoveError if any command fails */
async function sendAll(
  server: RedisControlClient,
  commands: readonly Command[],
): Promise<RespValue[]> {
  const bytes = Buffer.concat(commands.map((command) => encodeCommand(command)));
  const results = await server.requestAll(bytes, commands.length);
  return results.map((result, i) => {
    if (result.ok) return result.value;
    const [name, key] = commands[i] ?? [];
    const subject =
      typeof key === 'object' ? ` ${quoteKey(Buffer.from(key).toString('latin1'))}` : '';
    const message = `${String(name)}${subject} failed on ${server.address}: ${result.message}`;
    throw new MoveError(isLasting(result) ? 'REJECTED' : 'INTERRUPTED', message);
  });
}

function isLasting(result: ControlResult): boolean {
  return !result.ok && (isRejected(result) || /^OOM|Protocol error/.test(result.message));
}

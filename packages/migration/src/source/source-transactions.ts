import { Buffer } from 'node:buffer';
import type { ReadTransaction } from './read-batch.ts';
import { encodeFrame } from '../ordering/command-rewrites.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { ServerLink, ReplyCallback } from '../protocol/server-link.ts';

/**
 * Emulates the read transaction and its EXEC reply. ARGV holds the commands, each prefixed with its argument count.
 * Uses INFO because scripts cannot call ROLE.
 */
const SCRIPT = `
local info = redis.call('INFO', 'replication')
local offset = tonumber(string.match(info, 'master_repl_offset:(%d+)'))
local replies = {{string.match(info, 'role:(%a+)'), offset}}
local at = 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies`;
const TOO_LARGE = /^TOOLARGE\b/;
const TOO_LARGE_OR_FULL = /^(?:TOOLARGE|OOM)\b/;

/**
 * Reads values atomically with their replication offset. A server that has reached `maxmemory` may reject even
 * read-only transactions, just when migration is most urgent. In that case a read-only script is used, which is
 * slower.
 */
export class SourceTransactions {
  readonly #link: ServerLink;
  readonly #command: 'EVAL' | 'EVAL_RO';
  #isOutOfMemory = false;

  /** @param hasEvalRo True if the server supports EVAL_RO, which unlike EVAL runs during CLIENT PAUSE WRITE. */
  constructor(link: ServerLink, hasEvalRo: boolean) {
    this.#link = link;
    this.#command = hasEvalRo ? 'EVAL_RO' : 'EVAL';
  }

  /** Passes the EXEC reply to `onReply`, or calls `onTooLarge` if it exceeds `bytesMax` or the link's limit. */
  send(
    transaction: ReadTransaction,
    onReply: ReplyCallback,
    onTooLarge: () => void,
    bytesMax?: number,
  ): void {
    const { frame, skipped } = transaction;
    if (this.#isOutOfMemory) {
      // The server's statistics count each call in a script as a command.
      this.#link.sentCount += skipped - 1;
      const expected = { pattern: TOO_LARGE, onError: onTooLarge };
      this.#link.send(toScriptCall(this.#command, transaction), onReply, { bytesMax, expected });
      return;
    }
    const onError = (error: string): void => {
      if (TOO_LARGE.test(error)) return onTooLarge();
      this.#isOutOfMemory = true;
      this.send(transaction, onReply, onTooLarge, bytesMax);
    };
    const expected = { pattern: TOO_LARGE_OR_FULL, onError };
    this.#link.send(frame, onReply, { skipped, bytesMax, expected });
  }
}

function toScriptCall(command: string, { frame, skipped }: ReadTransaction): Buffer {
  const commands = new ReplyReader(frame, 0);
  commands.raw(2);
  const parts: Buffer[] = [];
  let argCount = 0;
  for (let left = skipped - 2; left > 0; left--) {
    const count = commands.header();
    parts.push(Buffer.from(`$${String(count).length}\r\n${count}\r\n`), commands.raw(count));
    argCount += 1 + count;
  }
  return encodeFrame([command, SCRIPT, '0'], argCount, Buffer.concat(parts));
}

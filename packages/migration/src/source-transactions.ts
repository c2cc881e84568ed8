import { Buffer } from 'node:buffer';
import type { ReadTransaction } from './read-batch.ts';
import { frameOf } from './restated-writes.ts';
import { Replies } from './whole-replies.ts';
import type { ServerLink, TakeReply } from './server-link.ts';

/**
 * Answers as EXEC would. Its arguments are the commands after ROLE, each behind the number of its words. Scripts may not call ROLE.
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
 * Reads values of the source at one point of its stream. A server that has used up its `maxmemory` may refuse all transactions, also those that
 * only read, and that is when slots have to move most urgently. It still runs scripts that only read, which cost it more.
 */
export class SourceTransactions {
  readonly #link: ServerLink;
  readonly #command: 'EVAL' | 'EVAL_RO';
  #isFull = false;

  /** `hasEvalRo`: whether the server knows EVAL_RO, which unlike EVAL goes on while the writes of clients are paused. */
  constructor(link: ServerLink, hasEvalRo: boolean) {
    this.#link = link;
    this.#command = hasEvalRo ? 'EVAL_RO' : 'EVAL';
  }

  /** `take` gets the reply to EXEC. `onTooLarge` is called instead if that exceeds `bytesMax` or the link's limit. */
  send(
    transaction: ReadTransaction,
    take: TakeReply,
    onTooLarge: () => void,
    bytesMax?: number,
  ): void {
    const { frame, skipped } = transaction;
    if (this.#isFull) {
      // The server counts what a script calls as commands.
      this.#link.sentCount += skipped - 1;
      const expected = { pattern: TOO_LARGE, onError: onTooLarge };
      this.#link.send(asScript(this.#command, transaction), take, { bytesMax, expected });
      return;
    }
    const onError = (error: string): void => {
      if (TOO_LARGE.test(error)) return onTooLarge();
      this.#isFull = true;
      this.send(transaction, take, onTooLarge, bytesMax);
    };
    const expected = { pattern: TOO_LARGE_OR_FULL, onError };
    this.#link.send(frame, take, { skipped, bytesMax, expected });
  }
}

function asScript(command: string, { frame, skipped }: ReadTransaction): Buffer {
  const commands = new Replies(frame, 0);
  commands.raw(2);
  const parts: Buffer[] = [];
  let wordCount = 0;
  for (let left = skipped - 2; left > 0; left--) {
    const count = commands.header();
    parts.push(Buffer.from(`$${String(count).length}\r\n${count}\r\n`), commands.raw(count));
    wordCount += 1 + count;
  }
  return frameOf([command, SCRIPT, '0'], wordCount, Buffer.concat(parts));
}

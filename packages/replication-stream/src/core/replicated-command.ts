import { Buffer } from 'node:buffer';

/**
 * What a command of the stream is:
 *
 * | kind     | meaning                                                                                         |
 * | -------- | ----------------------------------------------------------------------------------------------- |
 * | `write`  | changes data, or publishes a message; also whatever a later version adds                        |
 * | `select` | the commands after it are about another database, which `database` says already                 |
 * | `multi`  | the commands up to `exec` were one transaction or script                                        |
 * | `exec`   | its end                                                                                         |
 * | `ping`   | a sign of life                                                                                  |
 * | `getack` | the server wants to know the acknowledged offset at once, as a client waits for it with WAIT    |
 */
export type CommandKind = 'write' | 'select' | 'multi' | 'exec' | 'ping' | 'getack';

/**
 * One command of the stream. There is one such record per stream, filled anew for each command: it and its bytes are
 * valid until the handler returns, and what is needed longer has to be copied.
 */
export class ReplicatedCommand {
  kind: CommandKind = 'write';
  /** The server's replication offset after this command: what a replica that applied it acknowledges. */
  offset = 0;
  /** The database it is about; -1 until the server named one, which it does not after a partial resync. */
  database = -1;

  /** The command as it came: the bytes from `start` to `end`. It can be sent to another server as it is. */
  bytes: Buffer = Buffer.alloc(0);
  start = 0;
  end = 0;
  /** How many words it has, the name counted. */
  argc = 0;
  /** Where the words begin and end in `bytes`. */
  argStart: Int32Array = new Int32Array(0);
  argEnd: Int32Array = new Int32Array(0);

  /** A word as a copy that stays; the name is number 0. Empty when there are not so many. */
  word(index: number): Buffer {
    if (index >= this.argc) return Buffer.alloc(0);
    return Buffer.from(this.bytes.subarray(this.argStart[index], this.argEnd[index]));
  }

  /** The same command with bytes of its own, which stays valid. */
  copy(): ReplicatedCommand {
    const { start, end, argc } = this;
    const copy = Object.assign(new ReplicatedCommand(), this);
    copy.bytes = Buffer.from(this.bytes.subarray(start, end));
    copy.start = 0;
    copy.end = end - start;
    copy.argStart = this.argStart.subarray(0, argc).map((at) => at - start);
    copy.argEnd = this.argEnd.subarray(0, argc).map((at) => at - start);
    return copy;
  }

  /** All words as text. For bytes that are not text, see `word`. */
  words(): string[] {
    return Array.from({ length: this.argc }, (_, index) => this.word(index).toString());
  }
}

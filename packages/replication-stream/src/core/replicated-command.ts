import { Buffer } from 'node:buffer';

/**
 * The role of a command in the stream:
 * - `write`: changes data or publishes a message. Unknown commands also have this kind.
 * - `select`: switches the database. `database` already has the new value.
 * - `multi`, `exec`: enclose the commands of one transaction or script.
 * - `ping`: a keep-alive.
 * - `getack`: requests an immediate acknowledgement, because a client is blocked in WAIT.
 */
export type CommandKind = 'write' | 'select' | 'multi' | 'exec' | 'ping' | 'getack';

/**
 * One command of the stream. The stream reuses a single instance, so the command and its buffers are valid only
 * until the handler returns. Use `copy` to keep it for longer.
 */
export class ReplicatedCommand {
  kind: CommandKind = 'write';
  /** The replication offset after this command. Acknowledge it once the command has been applied. */
  offset = 0;
  /** The selected database, or -1 before the first SELECT, which a partial resync does not repeat. */
  database = -1;

  /** The raw command is `bytes[start, end)`. It can be forwarded to another server unchanged. */
  bytes: Buffer = Buffer.alloc(0);
  start = 0;
  end = 0;
  /** Number of arguments, including the command name. */
  argc = 0;
  /** Start and end offsets of each argument in `bytes`. */
  argStart: Int32Array = new Int32Array(0);
  argEnd: Int32Array = new Int32Array(0);

  /** Returns a copy of one argument, or an empty buffer if there is none. Index 0 is the command name. */
  arg(index: number): Buffer {
    if (index >= this.argc) return Buffer.alloc(0);
    return Buffer.from(this.bytes.subarray(this.argStart[index], this.argEnd[index]));
  }

  /** Returns a deep copy that stays valid after the handler returns. */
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

  /** Returns all arguments as UTF-8 strings. Use `arg` for binary data. */
  args(): string[] {
    return Array.from({ length: this.argc }, (_, index) => this.arg(index).toString());
  }
}

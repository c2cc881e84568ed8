// `arrival-order.ts` orders the writes that have reached the connections of their shard's proxy. A write that waits
// before that point cannot be ordered with those of other proxies, so it is dropped if its client has given up. That
// covers a client's unread input, commands that are routed again, and those that were not yet sent to another proxy.
//
// A closed connection looks like a half-closed one, as of `cat commands | nc`. But that ends right after its last
// command, whereas a client that times out closes after a silence.
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { containsWrite } from './command-keys.ts';

/** A client has given up if it closes after this long without traffic. One late tick adds less to `runningMs`. */
export const GIVE_UP_SILENCE_MS = 250;

/** Takes the place of a dropped write. It gets one error reply, and aborts a transaction that it is part of. */
export const INVALID_COMMAND: Buffer = encodeCommand(['ECHO']);
/** A command that is not in the command table counts as a write. */
const NO_COMMANDS = new Map<string, never>();
const SCANNER = new RequestScanner(PASS_THROUGH_LIMITS);

export interface Abandoning {
  /** True if the client has closed its connection after waiting for a reply in vain. */
  readonly hasGivenUp?: boolean;
  destroy?(): void;
}

/**
 * Replaces the abandoned writes in a batch, and disconnects their clients.
 * @param owners The client of each pending command. The batch starts at `position`.
 */
export function dropAbandoned(
  bytes: Buffer,
  owners: readonly (Abandoning | null)[],
  position: number,
): Buffer {
  const commands: Buffer[] = [];
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = SCANNER.scan(bytes, start, bytes.length);
    if (end < 0) return bytes;
    const client = owners[position + commands.length];
    const isDropped = client?.hasGivenUp === true && containsWrite(bytes, start, end, NO_COMMANDS);
    if (isDropped) queueMicrotask(() => client.destroy?.());
    commands.push(isDropped ? INVALID_COMMAND : bytes.subarray(start, end));
  }
  return Buffer.concat(commands);
}

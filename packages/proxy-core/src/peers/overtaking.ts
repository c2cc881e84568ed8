// Lets `OrderedRetries` find the redirected commands that can no longer be retried in order.

import { COMMAND_ID, getArgViews, isScript, locateKeys, resolveCommand } from '@undermoon/commands';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { Client } from '../request/context.ts';
import { findCommandSlot } from './followed-command.ts';

/**
 * The slots and keys of the commands that a backend has executed behind redirected ones. Each slot or key maps to the
 * number of redirected commands that preceded the last executed command for that slot or key.
 */
export class Overtaking {
  readonly #client: Client;
  readonly #bySlot = new Map<number, number>();
  readonly #byKey = new Map<string, number>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** Records that a command for `slot` has run before the first `passedCount` retries. A negative slot means none. */
  addSlot(slot: number, passedCount: number): void {
    if (slot >= 0) this.#bySlot.set(slot, passedCount);
  }

  /** Adds the `count` commands whose replies `source` is delivering. */
  addReplied(source: BackendConnection, count: number, passedCount: number): void {
    const { redirectsPerCommand } = source.options.kind;
    for (let back = count - 1; back >= 0; back--) {
      // `back` counts backwards from the last of these commands.
      const replied = source.copyRepliedCommand(back);
      const id = this.#scan(replied);
      // A command that has failed had no effect, so it overtakes nothing. Only a script can fail after it has written.
      if (source.isError && !(id >= 0 && isScript(id))) continue;
      // An EXEC ends a script's envelope, so the keys are those of the command before it. See `script-envelope.ts`.
      const command = id === COMMAND_ID.EXEC ? source.copyRepliedCommand(back + 1) : replied;
      this.addSlot(findCommandSlot(this.#client, source.binding, command), passedCount);
      // Keys matter only for a Redis Cluster node, which may serve some keys of a migrating slot and redirect others.
      if (!redirectsPerCommand) continue;
      for (const key of this.#findKeys(command)) this.#byKey.set(key, passedCount);
    }
  }

  /** Checks whether a command for `slot` has overtaken the redirected command at `index`. */
  hasSlot(slot: number, index: number): boolean {
    return index < (this.#bySlot.get(slot) ?? 0);
  }

  /** Like `hasSlot`, for the keys of `command`. Only for a Redis Cluster node. */
  hasKeyOf(command: Buffer, index: number): boolean {
    return this.#findKeys(command).some((key) => index < (this.#byKey.get(key) ?? 0));
  }

  /** Returns the command's id, which is negative if it is unknown. The loop's main scanner may be in use. */
  #scan(command: Buffer): number {
    const { secondScanner } = this.#client.context;
    secondScanner.scan(command, 0, command.length);
    return resolveCommand(command, secondScanner);
  }

  #findKeys(command: Buffer): string[] {
    const { secondScanner, keys } = this.#client.context;
    const id = this.#scan(command);
    if (id < 0 || locateKeys(id, command, secondScanner, keys) <= 0) return [];
    const args = getArgViews(secondScanner, command);
    return Array.from(
      keys.indexes.subarray(0, keys.count),
      (index) => args[index]?.toString('latin1') ?? '',
    );
  }
}

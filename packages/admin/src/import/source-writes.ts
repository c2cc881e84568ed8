import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';

import { AdminError } from '../errors.ts';
import type { NodeProbe } from '../node-probe.ts';
import { querySource, createProbe, type SourceReply, type SourceServer } from './source-server.ts';

/** How long writes may wait for the last of them to be copied. */
const PAUSE_MS = 10_000;
/** The server refuses writes when it wants more replicas than anybody has, unless the lag that it allows them is 0. */
const REFUSING: readonly { name: string; value: string; isNeededAt: (now: string) => boolean }[] = [
  { name: 'min-replicas-to-write', value: '1000', isNeededAt: () => true },
  { name: 'min-replicas-max-lag', value: '10', isNeededAt: (now) => now === '0' },
];

/** The writes of clients at one server that keys are copied from: held at first, then refused for good. */
export class SourceWrites {
  readonly #name: NodeAddress;
  readonly #probe: NodeProbe;
  /** What the settings were that have been changed, or may have been. */
  readonly #before = new Map<string, string>();
  /** The server's number for the connection over which a change was sent that got no answer. */
  #unanswered: string | null = null;

  constructor(server: SourceServer) {
    this.#name = server.address;
    this.#probe = createProbe(server);
  }

  /**
   * Lets them wait for a moment. Redis before 6.2 cannot, and refuses them at once.
   * @throws AdminError as `refuse`
   */
  async hold(): Promise<void> {
    try {
      await this.#ask('CLIENT', 'PAUSE', `${PAUSE_MS}`, 'WRITE');
    } catch (error) {
      if (!isRejection(error)) throw error;
      await this.refuse();
    }
  }

  /** @throws AdminError IMPORT when the server does not allow it, SOURCE_SLOW when it does not answer */
  async refuse(): Promise<void> {
    for (const { name, value, isNeededAt } of REFUSING) {
      const reply = await this.#ask('CONFIG', 'GET', name);
      const setting = reply.type === 'array' ? reply.items[1] : undefined;
      if (setting === undefined) {
        throw new AdminError(
          'IMPORT',
          `the source ${this.#name} has no setting ${name}, which a cut-over needs`,
        );
      }
      const now = textOf(setting) ?? '';
      if (!isNeededAt(now) || this.#before.has(name)) continue;
      this.#before.set(name, now);
      try {
        await this.#set(name, value);
      } catch (error) {
        if (isRejection(error)) this.#before.delete(name);
        throw error;
      }
    }
  }

  /** Tries once to have it take writes as before. Returns what a person has to do about it; null: nothing. */
  async allow(): Promise<string | null> {
    for (const [name, value] of this.#before) {
      const isRestored = await this.#set(name, value).then(
        () => true,
        () => false,
      );
      if (isRestored) this.#before.delete(name);
    }
    if (this.#before.size === 0) return null;
    const commands = [...this.#before].map(([name, value]) => `"CONFIG SET ${name} ${value}"`);
    return `the source ${this.#name} may refuse all writes until it gets ${commands.join(' and ')}`;
  }

  /** Ends the wait: what was held is executed or refused now. */
  async close(): Promise<void> {
    await this.#probe.ask('CLIENT', 'UNPAUSE');
    this.#probe.close();
  }

  async #set(name: string, value: string): Promise<void> {
    // An earlier change may still be on its way, and would undo this one.
    if (this.#unanswered !== null) await this.#ask('CLIENT', 'KILL', 'ID', this.#unanswered);
    this.#unanswered = textOf(await this.#ask('CLIENT', 'ID'));
    await this.#ask('CONFIG', 'SET', name, value);
    this.#unanswered = null;
  }

  #ask(...words: readonly string[]): Promise<SourceReply> {
    return querySource(this.#name, this.#probe, ...words);
  }
}

/** Checks whether `querySource` failed with a permanent error reply, so that the command was not executed. */
function isRejection(error: unknown): boolean {
  return error instanceof AdminError && error.code === 'IMPORT';
}

import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';

import { AdminError } from '../errors.ts';
import type { NodeProbe } from '../node-probe.ts';
import { querySource, createProbe, type SourceServer } from './source-server.ts';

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
    const reply = await this.#ask('CLIENT', 'PAUSE', `${PAUSE_MS}`, 'WRITE');
    if (reply.type === 'error') await this.refuse();
  }

  /** @throws AdminError IMPORT when the server does not allow it, SOURCE_SLOW when it does not answer */
  async refuse(): Promise<void> {
    for (const { name, value, isNeededAt } of REFUSING) {
      const reply = await this.#ask('CONFIG', 'GET', name);
      const setting = reply.type === 'array' ? reply.items[1] : undefined;
      if (setting === undefined) throw this.#refused(`CONFIG GET ${name}`);
      const now = textOf(setting) ?? '';
      if (!isNeededAt(now) || this.#before.has(name)) continue;
      this.#before.set(name, now);
      if (await this.#set(name, value)) continue;
      this.#before.delete(name);
      throw this.#refused(`CONFIG SET ${name}`);
    }
  }

  /** Tries once to have it take writes as before. Returns what a person has to do about it; null: nothing. */
  async allow(): Promise<string | null> {
    for (const [name, value] of this.#before) {
      if (await this.#set(name, value).catch(() => false)) this.#before.delete(name);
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

  /** False: it was refused. */
  async #set(name: string, value: string): Promise<boolean> {
    // An earlier change may still be on its way, and would undo this one.
    if (this.#unanswered !== null) await this.#ask('CLIENT', 'KILL', 'ID', this.#unanswered);
    this.#unanswered = textOf(await this.#ask('CLIENT', 'ID'));
    const reply = await this.#ask('CONFIG', 'SET', name, value);
    this.#unanswered = null;
    return reply.type !== 'error';
  }

  #ask(...words: readonly string[]): Promise<RespValue> {
    return querySource(this.#name, this.#probe, ...words);
  }

  #refused(command: string): AdminError {
    return new AdminError('IMPORT', `the source ${this.#name} refuses ${command}`);
  }
}

import { CommandError } from '../errors.ts';
import type { NodeProbe } from '../sight/node-probe.ts';
import { probeOf, type SourceServer } from './source-server.ts';

/** How long writes may wait for the last of them to be copied. */
const PAUSE_MS = 10_000;
/** The server refuses writes when it wants more replicas than anybody has, unless the lag that it allows them is 0. */
const REFUSING: readonly { name: string; value: string; isNeededAt: (now: string) => boolean }[] = [
  { name: 'min-replicas-to-write', value: '1000', isNeededAt: () => true },
  { name: 'min-replicas-max-lag', value: '10', isNeededAt: (now) => now === '0' },
];

/** The writes of clients at one server that keys are copied from: held at first, then refused for good. */
export class SourceWrites {
  readonly #name: string;
  readonly #probe: NodeProbe;
  /** What the settings were that have been changed. */
  readonly #before = new Map<string, string>();

  constructor(server: SourceServer) {
    this.#name = server.address;
    this.#probe = probeOf(server);
  }

  /** Lets them wait for a moment. Redis before 6.2 cannot, and refuses them at once. */
  async hold(): Promise<void> {
    const reply = await this.#probe.ask('CLIENT', 'PAUSE', `${PAUSE_MS}`, 'WRITE');
    if (reply !== 'OK') await this.refuse();
  }

  async refuse(): Promise<void> {
    for (const { name, value, isNeededAt } of REFUSING) {
      const [, now] = await this.#probe.askTexts('CONFIG', 'GET', name);
      if (now === undefined)
        throw new CommandError(
          'IMPORT',
          `the source ${this.#name} does not answer CONFIG GET ${name}`,
        );
      if (!isNeededAt(now)) continue;
      if (!this.#before.has(name)) this.#before.set(name, now);
      if ((await this.#probe.ask('CONFIG', 'SET', name, value)) === 'OK') continue;
      throw new CommandError('IMPORT', `the source ${this.#name} refuses CONFIG SET ${name}`);
    }
  }

  /** Takes writes as before. */
  async allow(): Promise<void> {
    for (const [name, value] of this.#before) await this.#probe.ask('CONFIG', 'SET', name, value);
  }

  /** Ends the wait: what was held is executed or refused now. */
  async close(): Promise<void> {
    await this.#probe.ask('CLIENT', 'UNPAUSE');
    this.#probe.close();
  }
}

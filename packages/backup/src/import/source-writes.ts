import { AdminError } from '@undermoon/admin';
import type { NodeProbe } from '@undermoon/admin/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';

import { querySource, createProbe, type SourceReply, type SourceServer } from './source-server.ts';

/** Maximum time that client writes are paused while the last writes are transferred. */
const PAUSE_MS = 10_000;
/** Redis rejects writes if it has fewer replicas than this setting, unless `MAX_LAG` is 0. */
const MIN_REPLICAS = 'min-replicas-to-write';
const MAX_LAG = 'min-replicas-max-lag';
/**
 * A cut-over adds this to `MIN_REPLICAS`, and twice this if it has to change `MAX_LAG` from 0. So the server itself
 * remembers its original settings. 0.1 always set 1000, which reads as an original value of 0.
 */
const FENCE = 1000;

/** A source server that rejects writes since a cut-over. */
export interface FencedServer {
  readonly address: string;
  /** The commands that make it accept writes again. */
  readonly undoCommands: readonly string[];
}

/** Blocks client writes on one source server during a cut-over: first pauses them, then rejects them. */
export class SourceWrites {
  readonly #name: NodeAddress;
  readonly #probe: NodeProbe;
  /** Original values of the settings that were, or may have been, changed. */
  readonly #originalValues = new Map<string, string>();
  /** The client ID of the connection on which a CONFIG SET got no reply. */
  #pendingClientId: string | null = null;
  #fencedValue = 0;
  #isPaused = false;

  constructor(server: SourceServer) {
    this.#name = server.address;
    this.#probe = createProbe(server);
  }

  /**
   * Pauses writes. Redis before 6.2 cannot pause only writes, so they are rejected immediately instead.
   * @throws AdminError See `reject`.
   */
  async pause(): Promise<void> {
    this.#isPaused = true;
    try {
      await this.#query('CLIENT', 'PAUSE', `${PAUSE_MS}`, 'WRITE');
    } catch (error) {
      if (!isRejection(error)) throw error;
      await this.reject();
    }
  }

  /** Ends a `pause`, unless that had to reject writes. */
  async unpause(): Promise<void> {
    await this.#probe.queryText('CLIENT', 'UNPAUSE');
  }

  /**
   * Makes the server reject writes.
   * @throws AdminError IMPORT if it denies the change, or SOURCE_SLOW if it does not reply
   */
  async reject(): Promise<void> {
    const [count, lag] = [await this.#get(MIN_REPLICAS), await this.#get(MAX_LAG)];
    const fenced = count >= FENCE ? count : count + FENCE * (lag === 0 ? 2 : 1);
    if (fenced !== count) await this.#change(MIN_REPLICAS, count, fenced);
    if (lag === 0) await this.#change(MAX_LAG, lag, 10);
    this.#fencedValue = fenced;
  }

  /** Its state after `reject`. */
  get fenced(): FencedServer {
    return { address: this.#name, undoCommands: formatCommands(decodeFence(this.#fencedValue)) };
  }

  /**
   * Makes `allow` undo an earlier cut-over.
   * @returns `false` if none is in effect.
   */
  async adoptRejection(): Promise<boolean> {
    const originals = decodeFence(await this.#get(MIN_REPLICAS));
    for (const [name, value] of originals) this.#originalValues.set(name, value);
    return originals.size > 0;
  }

  /**
   * Tries once to restore the original settings.
   * @returns Instructions for restoring them manually, or `null` on success.
   */
  async allow(): Promise<string | null> {
    for (const [name, value] of this.#originalValues) {
      const isRestored = await this.#set(name, value).then(
        () => true,
        () => false,
      );
      if (isRestored) this.#originalValues.delete(name);
    }
    if (this.#originalValues.size === 0) return null;
    const commands = formatCommands(this.#originalValues).map((command) => `"${command}"`);
    return `the source ${this.#name} may reject all writes until you run ${commands.join(' and ')}`;
  }

  /** Unpauses clients, whose pending writes are then executed or rejected, and disconnects. */
  async close(): Promise<void> {
    if (this.#isPaused) await this.#probe.queryText('CLIENT', 'UNPAUSE');
    this.#probe.close();
  }

  async #get(name: string): Promise<number> {
    const reply = await this.#query('CONFIG', 'GET', name);
    const setting = reply.type === 'array' ? reply.items[1] : undefined;
    if (setting !== undefined) return Number(getReplyText(setting));
    const message = `the source ${this.#name} does not support ${name}, which a cut-over requires`;
    throw new AdminError('IMPORT', message);
  }

  async #change(name: string, from: number, to: number): Promise<void> {
    this.#originalValues.set(name, `${from}`);
    try {
      await this.#set(name, `${to}`);
    } catch (error) {
      if (isRejection(error)) this.#originalValues.delete(name);
      throw error;
    }
  }

  async #set(name: string, value: string): Promise<void> {
    // An earlier CONFIG SET may still be in flight and would overwrite this one.
    if (this.#pendingClientId !== null)
      await this.#query('CLIENT', 'KILL', 'ID', this.#pendingClientId);
    this.#pendingClientId = getReplyText(await this.#query('CLIENT', 'ID'));
    await this.#query('CONFIG', 'SET', name, value);
    this.#pendingClientId = null;
  }

  #query(...args: readonly string[]): Promise<SourceReply> {
    return querySource(this.#name, this.#probe, ...args);
  }
}

/** Returns the original settings that a value of `MIN_REPLICAS` stands for, or none if no cut-over has set it. */
function decodeFence(value: number): Map<string, string> {
  if (value < FENCE || value >= 3 * FENCE) return new Map();
  const originals = new Map([[MIN_REPLICAS, `${value % FENCE}`]]);
  return value < 2 * FENCE ? originals : originals.set(MAX_LAG, '0');
}

function formatCommands(settings: ReadonlyMap<string, string>): string[] {
  return Array.from(settings, ([name, value]) => `CONFIG SET ${name} ${value}`);
}

/** Checks whether `querySource` failed with a permanent error reply, so that the command was not executed. */
function isRejection(error: unknown): boolean {
  return error instanceof AdminError && error.code === 'IMPORT';
}

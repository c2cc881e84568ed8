import { AdminError } from '@undermoon/admin';
import type { NodeProbe } from '@undermoon/admin/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';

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
/** It adds this too if the configuration file may have the fence, so that an undo rewrites no other file. */
const SAVED = 2 * FENCE;
const REWRITE = 'CONFIG REWRITE';

/** A source server that rejects writes since a cut-over. */
export interface FencedServer {
  readonly address: string;
  /** The commands that make it accept writes again. */
  readonly undoCommands: readonly string[];
  /** True if its configuration file has the fence. Otherwise it accepts writes again once it restarts. */
  readonly survivesRestart: boolean;
}

/** Blocks client writes on one source server during a cut-over: first pauses them, then rejects them. */
export class SourceWrites {
  readonly #name: NodeAddress;
  readonly #probe: NodeProbe;
  /** Original values of the settings that were, or may have been, changed. */
  readonly #originalValues = new Map<string, string>();
  /** The client ID of the connection on which a CONFIG SET got no reply. */
  #pendingClientId: string | null = null;
  readonly #isShard: boolean;
  #fencedValue = 0;
  #survivesRestart = false;
  /** True while an undo has yet to rewrite the configuration file. */
  #needsRewrite = false;
  #isPaused = false;

  constructor(server: SourceServer) {
    this.#name = server.address;
    this.#probe = createProbe(server);
    this.#isShard = server.isShard === true;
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

  /**
   * Writes the result of `reject` to the server's configuration file. `allow` does not undo this.
   * @returns Why that is not possible, or `null` on success.
   */
  async save(): Promise<string | null> {
    // The file would also get the master and the users that its proxy has set.
    if (this.#isShard) return 'it belongs to an undermoon cluster';
    const value = this.#fencedValue;
    try {
      const info = parseInfo(getReplyText(await this.#query('INFO', 'server')) ?? '');
      if (!info.get('config_file')) return 'it has no configuration file';
      await this.#setFence(isSaved(value) ? value : value + SAVED);
      await this.#query(...REWRITE.split(' '));
      this.#survivesRestart = true;
      return null;
    } catch (error) {
      if (!(error instanceof AdminError)) throw error;
      // Either value rejects writes, so a failure to go back only costs the undo a needless rewrite.
      if (isRejection(error)) await this.#setFence(value).catch(() => undefined);
      return error.message;
    }
  }

  /** Its state after `reject` and `save`. */
  get fenced(): FencedServer {
    const undoCommands = formatCommands(decodeFence(this.#fencedValue), isSaved(this.#fencedValue));
    return { address: this.#name, undoCommands, survivesRestart: this.#survivesRestart };
  }

  /**
   * Makes `allow` undo an earlier cut-over.
   * @returns `false` if none is in effect.
   */
  async adoptRejection(): Promise<boolean> {
    const fence = await this.#get(MIN_REPLICAS);
    const originals = decodeFence(fence);
    this.#needsRewrite = isSaved(fence);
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
    const isWritable = this.#originalValues.size === 0;
    if (isWritable && this.#needsRewrite)
      this.#needsRewrite = !(await this.#probe.query(...REWRITE.split(' '))).ok;
    const commands = formatCommands(this.#originalValues, this.#needsRewrite);
    if (commands.length === 0) return null;
    return `the source ${this.#name} may reject all writes ${isWritable ? 'after a restart, unless' : 'until'} you run ${commands.map((command) => `"${command}"`).join(' and ')}`;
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

  async #setFence(value: number): Promise<void> {
    await this.#set(MIN_REPLICAS, `${value}`);
    this.#fencedValue = value;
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

/** Makes the servers keep rejecting writes after a restart. Returns a warning about those that will not, or `null`. */
export async function saveFences(servers: readonly SourceWrites[]): Promise<string | null> {
  const reasons = await Promise.all(servers.map((server) => server.save()));
  const unsaved = servers.flatMap(({ fenced }, i) =>
    fenced.survivesRestart ? [] : `${fenced.address} (${reasons[i]})`,
  );
  if (unsaved.length === 0) return null;
  return `the source accepts writes again if ${unsaved.join(' or ')} restarts. Once your clients have switched, stop it for good, or add "${MIN_REPLICAS} ${FENCE}" to the settings that it starts with`;
}

/** Returns the original settings that a value of `MIN_REPLICAS` stands for, or none if no cut-over has set it. */
function decodeFence(value: number): Map<string, string> {
  if (isSaved(value)) return decodeFence(value - SAVED);
  if (value < FENCE || value >= 3 * FENCE) return new Map();
  const originals = new Map([[MIN_REPLICAS, `${value % FENCE}`]]);
  return value < 2 * FENCE ? originals : originals.set(MAX_LAG, '0');
}

function isSaved(value: number): boolean {
  return value >= FENCE + SAVED && value < 3 * FENCE + SAVED;
}

function formatCommands(settings: ReadonlyMap<string, string>, needsRewrite: boolean): string[] {
  const commands = Array.from(settings, ([name, value]) => `CONFIG SET ${name} ${value}`);
  return needsRewrite ? [...commands, REWRITE] : commands;
}

/** Checks whether `querySource` failed with a permanent error reply, so that the command was not executed. */
function isRejection(error: unknown): boolean {
  return error instanceof AdminError && error.code === 'IMPORT';
}

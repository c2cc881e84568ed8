import { Buffer } from 'node:buffer';
import { UNAVAILABLE_ERROR } from '../protocol/error-replies.ts';
import type { ServerLink } from '../protocol/server-link.ts';
import { ReplyReader, ReplyError } from '../protocol/reply-reader.ts';

/** Source code by library name, one character per byte. */
type Libraries = ReadonlyMap<string, string>;

const LIST = ['FUNCTION', 'LIST', 'WITHCODE'];

/**
 * Keeps the function libraries of the destination up to date with the source. Libraries that the source never had
 * are left alone.
 *
 * It reconciles state instead of replaying commands. Several transfers may write to one destination, so a replayed
 * FUNCTION LOAD could fail, and a replayed FUNCTION FLUSH would delete the libraries of other sources.
 */
export class FunctionSync {
  readonly #source: ServerLink;
  readonly #destination: ServerLink;
  readonly #onReplaced: (library: string) => void;
  /** The libraries of the source at the last reconciliation. */
  #synced: Libraries = new Map();
  #pendingCount = 0;
  #last = Promise.resolve();
  #isQueued = false;

  /** `onReplaced` is called when the destination had a version of a library that did not come from this source. */
  constructor(source: ServerLink, destination: ServerLink, onReplaced: (library: string) => void) {
    this.#source = source;
    this.#destination = destination;
    this.#onReplaced = onReplaced;
  }

  get isIdle(): boolean {
    return this.#pendingCount === 0;
  }

  /** Resolves when the destination has the current libraries of the source. Never resolves if a link fails. */
  sync(): Promise<void> {
    if (this.#isQueued) return this.#last;
    this.#isQueued = true;
    this.#pendingCount += 1;
    this.#last = this.#syncAfter(this.#last);
    return this.#last;
  }

  async #syncAfter(previous: Promise<void>): Promise<void> {
    await previous;
    this.#isQueued = false;
    const current = await this.#listSourceLibraries();
    const changed = [...current].filter(([name, code]) => this.#synced.get(name) !== code);
    for (const name of this.#synced.keys()) {
      if (current.has(name)) continue;
      const command = ['FUNCTION', 'DELETE', Buffer.from(name, 'latin1')];
      await this.#destination.tryCall(command, /^ERR Library not found/);
    }
    if (changed.length > 0) await this.#update(changed);
    this.#synced = current;
    this.#pendingCount -= 1;
  }

  async #listSourceLibraries(): Promise<Libraries> {
    const list = await this.#source.tryCall(LIST, UNAVAILABLE_ERROR);
    if (!(list instanceof ReplyError)) return parseLibraries(list);
    // The error does not prove that there are no libraries, but INFO can. Before Redis 7 it lacks the field.
    const memory = await this.#source.call(['INFO', 'memory']);
    if (!/^number_of_libraries:[1-9]/m.test(memory)) return new Map();
    return parseLibraries(await this.#source.call(LIST));
  }

  async #update(libraries: readonly (readonly [name: string, code: string])[]): Promise<void> {
    const existing = parseLibraries(await this.#destination.call(LIST));
    const outdated = libraries.filter(([name, code]) => existing.get(name) !== code);
    const commands = outdated.map(([, code]) => [
      'FUNCTION',
      'LOAD',
      'REPLACE',
      Buffer.from(code, 'latin1'),
    ]);
    // A function that moved between libraries conflicts with its old library until that one is replaced.
    const conflicting: typeof commands = [];
    for (const command of commands) {
      const reply = await this.#destination.tryCall(command, /^ERR Function \S+ already exists/);
      if (reply instanceof ReplyError) conflicting.push(command);
    }
    for (const command of conflicting) await this.#destination.call(command);
    for (const [name] of outdated) {
      if (existing.has(name) && !this.#synced.has(name)) this.#onReplaced(name);
    }
  }
}

function parseLibraries(list: string): Libraries {
  const libraries = new Map<string, string>();
  const reply = new ReplyReader(Buffer.from(`${list}\r\n`, 'latin1'), 0);
  for (let count = reply.header(); count > 0; count--) {
    let name = '';
    let code = '';
    for (let fields = reply.header(); fields > 0; fields -= 2) {
      const field = reply.text();
      if (field === 'library_name') name = reply.text();
      else if (field === 'library_code') code = reply.text();
      else reply.skip();
    }
    libraries.set(name, code);
  }
  return libraries;
}

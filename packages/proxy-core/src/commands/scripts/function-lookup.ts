import { Buffer } from 'node:buffer';
import { askOver } from '../../backend/reply-text.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { functionsIn, type KnownFunctions, scriptOfFunction } from './function-scripts.ts';
import type { Client, FunctionFinder, ProxyContext } from '../../request/proxy-context.ts';
import { digestOfScript } from './script-lookup.ts';

/** After so long a server is asked again: functions may have been changed there, or at its master. */
const FRESH_MS = 1000;
/** The same after no answer. */
const RETRY_MS = 100;

const UNKNOWN = Buffer.from("return {err='ERR Function not found'}");
const UNREADABLE = Buffer.from(
  "return {err='ERR the functions of the server could not be read, so none was called'}",
);

/** What a server said about its functions. */
interface Answer {
  readonly text: string | null;
  readonly untilMs: number;
  /** Null: there was none, or it was too long. */
  readonly functions: KnownFunctions | null;
  /** The digests of the scripts that do the same as functions, by the names of these. */
  readonly digests: Map<string, string>;
}

/** Asks a server for its functions when one is called, and keeps the answer for a while. */
export class FunctionLookup implements FunctionFinder {
  #answers = new WeakMap<BackendGroup, Answer>();
  /** The clients that wait for an answer. */
  #waiting = new Map<BackendGroup, Client[]>();

  scriptOf(client: Client, group: BackendGroup, name: string): string | null {
    const { loop, scripts } = client.context;
    const answer = this.#answers.get(group);
    if (answer === undefined || answer.untilMs <= loop.nowMs) {
      this.#waitFor(client, group);
      return 'waits';
    }
    const { functions, digests } = answer;
    const found = functions?.get(name);
    if (found === null) return null;
    const known = digests.get(name);
    if (known !== undefined && scripts.has(known)) return known;
    const missing = functions === null ? UNREADABLE : UNKNOWN;
    const body = found === undefined ? missing : scriptOfFunction(found);
    const digest = digestOfScript(body);
    if (found !== undefined) digests.set(name, digest);
    scripts.add(digest, body);
    return digest;
  }

  isDeclaring({ context }: Client, group: BackendGroup, name: string): boolean {
    const answer = this.#answers.get(group);
    const isFresh = answer !== undefined && answer.untilMs > context.loop.nowMs;
    return isFresh && answer.functions?.get(name) === null;
  }

  forget(): void {
    this.#answers = new WeakMap();
    // Answers that are on their way may be older than the change.
    this.#waiting = new Map();
  }

  #waitFor(client: Client, group: BackendGroup): void {
    client.park();
    const others = this.#waiting.get(group);
    if (others !== undefined) {
      others.push(client);
      return;
    }
    const waiting = [client];
    this.#waiting.set(group, waiting);
    const { context } = client;
    const command = ['FUNCTION', 'LIST', 'WITHCODE'];
    askOver(context.dedicated.control(group.address), command, (text) => {
      if (this.#waiting.get(group) === waiting) {
        this.#waiting.delete(group);
        this.#keep(context, group, text);
      }
      for (const each of waiting) each.unpark();
    });
  }

  #keep({ loop, scripts, options }: ProxyContext, group: BackendGroup, text: string | null): void {
    const before = this.#answers.get(group);
    // Somebody may have removed all scripts at the server itself, so they are loaded again.
    for (const digest of before?.digests.values() ?? []) {
      group.scripts.delete(scripts.guardedOf(digest, digestOfScript) ?? '');
    }
    // FCALL runs whatever code has the name by then, and a client can replace a library after it was analyzed. If clients
    // are not administrators, every function therefore runs as a guarded script.
    const guardsAll = options.controlPassword !== null;
    const isSame = before !== undefined && before.text === text;
    const { functions, digests } = isSame
      ? before
      : {
          functions: functionsIn(Buffer.from(`${text}\r\n`, 'latin1'), guardsAll),
          digests: new Map(),
        };
    const untilMs = loop.nowMs + (functions === null ? RETRY_MS : FRESH_MS);
    this.#answers.set(group, { text, untilMs, functions, digests });
  }
}

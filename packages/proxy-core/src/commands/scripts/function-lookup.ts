import { Buffer } from 'node:buffer';
import { sendTextCommand } from '../../backend/reply-text.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import {
  parseFunctionList,
  type KnownFunctions,
  convertFunctionToScript,
} from './function-scripts.ts';
import type { Client, FunctionFinder, ProxyContext } from '../../request/context.ts';
import { hashScript } from './script-lookup.ts';

/** Cache TTL. Functions can change directly on a server, or on its master. */
const CACHE_TTL_MS = 1000;
/** Cache TTL after a failed lookup. */
const RETRY_MS = 100;

const UNKNOWN = Buffer.from("return {err='ERR Function not found'}");
const UNREADABLE = Buffer.from(
  "return {err='ERR failed to list the functions on the server; the function was not called'}",
);

/** The cached result of FUNCTION LIST for one server. */
interface CacheEntry {
  readonly text: string | null;
  readonly untilMs: number;
  /** `null` if the lookup failed or the reply was truncated. */
  readonly functions: KnownFunctions | null;
  /** The digest of the equivalent script for each function name. */
  readonly digests: Map<string, string>;
}

/** Fetches a server's functions on demand and caches them briefly. */
export class FunctionLookup implements FunctionFinder {
  hasConverted = false;
  #cache = new WeakMap<BackendGroup, CacheEntry>();
  /** The clients parked until each server's lookup completes. */
  #waiting = new Map<BackendGroup, Client[]>();

  getScriptDigest(
    client: Client,
    group: BackendGroup,
    name: string,
    isForced = false,
  ): string | null {
    const { loop, scripts } = client.context;
    const entry = this.#cache.get(group);
    if (entry === undefined || entry.untilMs <= loop.nowMs) {
      this.#waitFor(client, group);
      return 'waits';
    }
    const { functions, digests } = entry;
    const found = functions?.get(name);
    if (found?.isDeclaring === true && !isForced) return null;
    const cachedDigest = digests.get(name);
    if (cachedDigest !== undefined && scripts.has(cachedDigest)) return cachedDigest;
    const missing = functions === null ? UNREADABLE : UNKNOWN;
    const body = found === undefined ? missing : convertFunctionToScript(found);
    const digest = hashScript(body);
    if (found !== undefined) digests.set(name, digest);
    this.hasConverted ||= found !== undefined;
    scripts.add(digest, body);
    return digest;
  }

  isDeclaring({ context }: Client, group: BackendGroup, name: string): boolean {
    const entry = this.#cache.get(group);
    const isFresh = entry !== undefined && entry.untilMs > context.loop.nowMs;
    return isFresh && entry.functions?.get(name)?.isDeclaring === true;
  }

  forget(): void {
    this.#cache = new WeakMap();
    // Discard lookups in flight, which may predate the change.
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
    sendTextCommand(context.dedicated.control(group.address), command, (text) => {
      if (this.#waiting.get(group) === waiting) {
        this.#waiting.delete(group);
        this.#store(context, group, text);
      }
      for (const each of waiting) each.unpark();
    });
  }

  #store({ loop, scripts, options }: ProxyContext, group: BackendGroup, text: string | null): void {
    const before = this.#cache.get(group);
    for (const digest of before?.digests.values() ?? []) scripts.expireWrapped(group, digest);
    // FCALL runs whatever code has the name by then, and a client can replace a library after it was analyzed. If clients
    // are not administrators, every function therefore runs as a guarded script.
    const guardsAll = options.secrets.control !== null;
    const isSame = before !== undefined && before.text === text;
    const { functions, digests } = isSame
      ? before
      : {
          functions: parseFunctionList(Buffer.from(`${text}\r\n`, 'latin1'), guardsAll),
          digests: new Map(),
        };
    const untilMs = loop.nowMs + (functions === null ? RETRY_MS : CACHE_TTL_MS);
    this.#cache.set(group, { text, untilMs, functions, digests });
  }
}

import { Buffer } from 'node:buffer';
import { sendTextCommand } from '../../backend/reply-text.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import {
  parseFunctionList,
  type KnownFunctions,
  convertFunctionToScript,
} from './function-scripts.ts';
import type { Client, FunctionFinder, ProxyContext } from '../../request/context.ts';
import { hashScript } from '../../forwarding/script-loading.ts';
import { Script } from '../../lua/script.ts';
import type { ScriptFacts } from '../../lua/script-facts.ts';

/** Cache TTL. Functions can change directly on a server, or on its master. */
const CACHE_TTL_MS = 1000;
/** Cache TTL after a failed lookup. */
const RETRY_MS = 100;

/** Scripts that run in place of a function that cannot be converted, and only return an error. */
const UNKNOWN = createScript(Buffer.from("return {err='ERR Function not found'}"));
const UNREADABLE = createScript(
  Buffer.from(
    "return {err='ERR failed to list the functions on the server; the function was not called'}",
  ),
);

/** The cached result of FUNCTION LIST for one server. */
interface CacheEntry {
  /** The raw reply, kept so that an unchanged list is not parsed again. `null` if the connection failed. */
  readonly text: string | null;
  /** When the entry expires, in `loop.nowMs` time. */
  readonly untilMs: number;
  /** The server's functions by lower-case name. `null` if the lookup failed or the reply was truncated. */
  readonly functions: KnownFunctions | null;
  /**
   * The digest of the equivalent script by function name. Each script has the whole library, so only the script cache
   * keeps it.
   */
  readonly converted: Map<string, string>;
}

/**
 * Fetches a server's functions on demand and caches them briefly. The proxy needs the source to decide whether an FCALL
 * can be forwarded as it is, or must be converted to a script that can be wrapped in checks.
 */
export class FunctionLookup implements FunctionFinder {
  /** True once a function has been converted to a script, so that FUNCTION KILL may have to kill a script. */
  hasConverted = false;
  #cache = new WeakMap<BackendGroup, CacheEntry>();
  /** The clients parked until each server's lookup completes. */
  #waiting = new Map<BackendGroup, Client[]>();

  /** Suspends the client and returns `true` if the functions must be fetched. Its command is then dispatched again. */
  parkForLookup(client: Client, group: BackendGroup): boolean {
    if (this.#getFresh(client, group) !== undefined) return false;
    this.#parkUntilListed(client, group);
    return true;
  }

  /** Returns the analysis of a function's library, or `null` if the function is not cached. `name` is in lower case. */
  getFacts(client: Client, group: BackendGroup, name: string): ScriptFacts | null {
    return this.#getFresh(client, group)?.functions?.get(name)?.facts ?? null;
  }

  /** Returns a script that is equivalent to the function, or one that only fails if the function is not cached. */
  convert(client: Client, group: BackendGroup, name: string): Script {
    const entry = this.#getFresh(client, group);
    const found = entry?.functions?.get(name);
    if (entry === undefined || found === undefined) return entry?.functions ? UNKNOWN : UNREADABLE;
    this.hasConverted = true;
    // The converted script goes into the script cache, where a call that is resent also finds its source.
    const { scripts } = client.context;
    const cached = scripts.get(entry.converted.get(name) ?? '');
    if (cached !== null) return cached;
    const { digest, body } = createScript(convertFunctionToScript(found));
    entry.converted.set(name, digest);
    return scripts.add(digest, body);
  }

  #getFresh({ context }: Client, group: BackendGroup): CacheEntry | undefined {
    const entry = this.#cache.get(group);
    return entry !== undefined && entry.untilMs > context.loop.nowMs ? entry : undefined;
  }

  /** Clears the cache, because functions may have changed on some server. */
  forget(): void {
    this.#cache = new WeakMap();
    // Discard lookups in flight, which may predate the change.
    this.#waiting = new Map();
  }

  /** Parks the client until FUNCTION LIST has returned. Concurrent clients share one request per server. */
  #parkUntilListed(client: Client, group: BackendGroup): void {
    client.park();
    const others = this.#waiting.get(group);
    if (others !== undefined) {
      others.push(client);
      return;
    }
    const waiting = [client];
    this.#waiting.set(group, waiting);
    const { context } = client;
    const { dedicated, table } = context;
    const { address, isProxy } = group;
    const connection = isProxy ? dedicated.query(address, 'anyServer') : dedicated.control(address);
    sendTextCommand(connection, ['FUNCTION', 'LIST', 'WITHCODE'], (text) => {
      // After `forget`, the list is no longer registered, and the reply may be stale.
      if (this.#waiting.get(group) === waiting) {
        this.#waiting.delete(group);
        // A failure is not cached if the routing table has changed, as in a switchover. The clients are routed again.
        const isOutdated = text?.startsWith('*') !== true && context.table !== table;
        if (!isOutdated) this.#store(context, group, text);
      }
      for (const each of waiting) each.unpark();
    });
  }

  #store({ loop }: ProxyContext, group: BackendGroup, text: string | null): void {
    const before = this.#cache.get(group);
    const { functions, converted } =
      before?.text === text
        ? before
        : {
            functions: parseFunctionList(Buffer.from(`${text}\r\n`, 'latin1')),
            converted: new Map<string, string>(),
          };
    const untilMs = loop.nowMs + (functions === null ? RETRY_MS : CACHE_TTL_MS);
    this.#cache.set(group, { text, untilMs, functions, converted });
  }
}

function createScript(body: Buffer): Script {
  return new Script(hashScript(body), body);
}

import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_NONE } from '@undermoon/commands';
import type { CancelTimer } from '@undermoon/runtime';
import { getAllPeers } from '../../routing/routing-table.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { Client, ProxyContext, ScriptFinder } from '../../request/context.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { hashScript } from '../../forwarding/script-loading.ts';
import { needsSources } from './script-calls.ts';

/** Maximum number of peers queried concurrently for one script. */
const PEER_CONCURRENCY = 16;
const DIGEST = /^[0-9a-f]{40}$/;

/**
 * Looks up scripts that this event loop has not cached: first on the target server, then on the other event loops,
 * then on other proxies.
 */
export class ScriptLookup implements ScriptFinder {
  /** The searches in flight, by digest. */
  readonly #searches = new Map<string, PeerSearch>();

  /**
   * Suspends the client and returns `true` if any script is not settled, that is, neither available nor known to be
   * missing. Its command is dispatched again after the lookup. `group` is the command's server, or `null` for all.
   */
  parkForLookup(client: Client, digests: readonly string[], group: BackendGroup | null): boolean {
    const { context } = client;
    const { scripts, loop, servers } = context;
    const hosts = group === null ? servers : [group];
    // If the proxy has to analyze the client's scripts, it is not enough that the server has one.
    const isTextNeeded = needsSources(client);
    const unresolved = digests.filter(
      (digest) =>
        hosts.some((host) => !scripts.isSettled(isTextNeeded ? null : host, digest, loop.nowMs)) &&
        DIGEST.test(digest),
    );
    if (unresolved.length === 0) return false;
    let remaining = unresolved.length;
    let isParked = false;
    const done = (): void => {
      remaining--;
      if (remaining === 0 && isParked) client.unpark();
    };
    for (const digest of unresolved) {
      if (group === null || isTextNeeded) this.#search(context, digest, done);
      else this.#probe(client, group, digest, done);
    }
    // All lookups have ended synchronously.
    if (remaining === 0) return false;
    isParked = true;
    client.park();
    return true;
  }

  /** Resolves with the source of a script that any event loop or proxy has, or else with `null`. */
  async findBody(context: ProxyContext, digest: string): Promise<Buffer | null> {
    const { scripts, loop } = context;
    if (DIGEST.test(digest) && !scripts.isSettled(null, digest, loop.nowMs)) {
      await new Promise<void>((resolve) => {
        this.#search(context, digest, resolve);
        loop.output.flush();
      });
    }
    return scripts.getBody(digest);
  }

  /** Checks the server first, and starts a search only if it lacks the script. */
  #probe(client: Client, group: BackendGroup, digest: string, done: () => void): void {
    sendTextCommand(
      client.getBackend(group, SLOT_NONE),
      ['SCRIPT', 'EXISTS', digest],
      (text, loss) => {
        const { context } = client;
        const { scripts, loop } = context;
        if (text?.endsWith(':1') === true) scripts.markLoaded(group, digest);
        // The client gets the connection error when its command is sent.
        else if (loss === 'unreachable') scripts.markMissing(digest, loop.nowMs);
        // Another search may have finished in the meantime.
        if (scripts.isSettled(group, digest, loop.nowMs)) done();
        else this.#search(context, digest, done);
      },
    );
  }

  /** Starts or joins the search for a script, and calls `done` once the cache has it or marks it as missing. */
  #search(context: ProxyContext, digest: string, done: () => void): void {
    const { scripts, loop, options } = context;
    const running = this.#searches.get(digest);
    if (running !== undefined) {
      running.waiting.push(done);
      return;
    }
    if (this.#searches.size >= options.scriptLookupsMax) {
      scripts.markMissing(digest, loop.nowMs);
      done();
      return;
    }
    const search = new PeerSearch(context, digest, (body) => {
      this.#searches.delete(digest);
      if (body === null) scripts.markMissing(digest, loop.nowMs);
      else scripts.add(digest, body);
      // A script that is too large for the cache counts as missing.
      if (body !== null && !scripts.has(digest)) scripts.markMissing(digest, loop.nowMs);
      for (const each of search.waiting) each();
    });
    search.waiting.push(done);
    this.#searches.set(digest, search);
    search.start();
  }
}

/**
 * Searches the other event loops and then the other proxies for one script, until it is found, all have replied, or
 * the timeout expires.
 */
class PeerSearch {
  /** The callbacks of all lookups that share this search. */
  readonly waiting: (() => void)[] = [];
  readonly #context: ProxyContext;
  readonly #digest: string;
  readonly #onEnd: (body: Buffer | null) => void;
  /** The proxies that have not been asked yet. */
  #peers: NodeAddress[] = [];
  /** The number of proxies whose reply is pending, at most `PEER_CONCURRENCY`. */
  #inFlight = 0;
  /** True once `#onEnd` has been called. Later replies are ignored. */
  #isEnded = false;
  #cancelTimeout: CancelTimer = () => undefined;

  constructor(context: ProxyContext, digest: string, onEnd: (body: Buffer | null) => void) {
    this.#context = context;
    this.#digest = digest;
    this.#onEnd = onEnd;
  }

  start(): void {
    const { clock, options, loops, owners } = this.#context;
    this.#peers = getAllPeers(owners);
    this.#cancelTimeout = clock.after(options.scriptLookupMs, () => this.#end(null));
    loops.query({ kind: 'script-body', digest: this.#digest }, (body) => {
      if (body === null) this.#queryMorePeers();
      else this.#end(Buffer.from(body));
    });
  }

  #queryMorePeers(): void {
    while (!this.#isEnded && this.#inFlight < PEER_CONCURRENCY) {
      const peer = this.#peers.pop();
      if (peer === undefined) break;
      this.#inFlight++;
      this.#queryPeer(peer);
    }
    if (this.#inFlight === 0) this.#end(null);
  }

  #queryPeer(peer: NodeAddress): void {
    const connection = this.#context.dedicated.query(peer, 'noServer');
    sendTextCommand(connection, ['UMCTL', 'SCRIPT', 'GET', this.#digest], (text) => {
      this.#inFlight--;
      const body = text === null ? null : this.#parseBody(text);
      if (body === null) this.#queryMorePeers();
      else this.#end(body);
    });
  }

  /** Extracts the script from a reply. Returns `null` unless it matches the digest. */
  #parseBody(reply: string): Buffer | null {
    if (!reply.startsWith('$')) return null;
    const start = reply.indexOf('\r\n') + 2;
    const length = Number(reply.slice(1, start));
    const body = Buffer.from(reply.slice(start, start + length), 'latin1');
    return hashScript(body) === this.#digest ? body : null;
  }

  #end(body: Buffer | null): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#cancelTimeout();
    this.#onEnd(body);
    this.#context.loop.output.flush();
  }
}

import { createHash } from 'node:crypto';
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import { peerAddressesOf } from '../../routing/routing-table.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { Client, ProxyContext, ScriptFinder } from '../../request/proxy-context.ts';
import { askOver } from '../../backend/reply-text.ts';
import { isAnyGuarded } from '../../forwarding/own-slots.ts';

/** How many other proxies are asked for one script at the same time. */
const ASKED_AT_ONCE = 16;
const DIGEST = /^[0-9a-f]{40}$/;

/**
 * Finds scripts that this event loop does not know: first at the server that is to run them, then at the other loops,
 * then at other proxies.
 */
export class ScriptLookup implements ScriptFinder {
  /** By digest. */
  readonly #searches = new Map<string, PeerSearch>();

  isAwaited(client: Client, digests: readonly string[], group: BackendGroup | null): boolean {
    const { context } = client;
    const { scripts, loop, servers } = context;
    const hosts = group === null ? servers : [group];
    // A script that might use keys of other servers or databases is changed before it runs, which takes its text.
    const isTextNeeded = isAnyGuarded(context) || client.session.database > 0;
    const open = digests.filter(
      (digest) =>
        DIGEST.test(digest) &&
        hosts.some((host) => !scripts.isSettled(isTextNeeded ? null : host, digest, loop.nowMs)),
    );
    if (open.length === 0) return false;
    let left = open.length;
    let isParked = false;
    const done = (): void => {
      left--;
      if (left === 0 && isParked) client.unpark();
    };
    for (const digest of open) {
      if (group === null || isTextNeeded) this.#search(context, digest, done);
      else this.#probe(client, group, digest, done);
    }
    if (left === 0) return false;
    isParked = true;
    client.park();
    return true;
  }

  /** Asks the server itself first: if it has the script, nothing needs to be done. */
  #probe(client: Client, group: BackendGroup, digest: string, done: () => void): void {
    askOver(client.backendOf(group), ['SCRIPT', 'EXISTS', digest], (text, loss) => {
      const { context } = client;
      const { scripts, loop } = context;
      if (text?.endsWith(':1') === true) scripts.markLoaded(group, digest);
      // The client will hear that the server cannot be reached when its command is sent.
      else if (loss === 'unreachable') scripts.markMissing(digest, loop.nowMs);
      // Another search may have ended meanwhile.
      if (scripts.isSettled(group, digest, loop.nowMs)) done();
      else this.#search(context, digest, done);
    });
  }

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
      // The cache does not keep a script that is too large, so it counts as missing.
      if (body !== null && !scripts.has(digest)) scripts.markMissing(digest, loop.nowMs);
      for (const each of search.waiting) each();
    });
    search.waiting.push(done);
    this.#searches.set(digest, search);
    search.start();
  }
}

/**
 * Asks the other event loops, then the other proxies, for one script, until one has it, all were asked, or the time
 * is over.
 */
class PeerSearch {
  readonly waiting: (() => void)[] = [];
  readonly #context: ProxyContext;
  readonly #digest: string;
  readonly #onEnd: (body: Buffer | null) => void;
  #peers: NodeAddress[] = [];
  #asked = 0;
  #isEnded = false;
  #cancelTimeout: CancelTimer = () => undefined;

  constructor(context: ProxyContext, digest: string, onEnd: (body: Buffer | null) => void) {
    this.#context = context;
    this.#digest = digest;
    this.#onEnd = onEnd;
  }

  start(): void {
    const { clock, options, loops, owners } = this.#context;
    this.#peers = [...peerAddressesOf(owners)];
    this.#cancelTimeout = clock.after(options.scriptLookupMs, () => this.#end(null));
    loops.ask({ kind: 'script-body', digest: this.#digest }, ({ body }) => {
      if (body === null) this.#askMore();
      else this.#end(Buffer.from(body));
    });
  }

  #askMore(): void {
    while (!this.#isEnded && this.#asked < ASKED_AT_ONCE) {
      const peer = this.#peers.pop();
      if (peer === undefined) break;
      this.#asked++;
      this.#ask(peer);
    }
    if (this.#asked === 0) this.#end(null);
  }

  #ask(peer: NodeAddress): void {
    const connection = this.#context.dedicated.control(peer);
    askOver(connection, ['UMCTL', 'SCRIPT', 'GET', this.#digest], (text) => {
      this.#asked--;
      const body = text === null ? null : this.#bodyIn(text);
      if (body === null) this.#askMore();
      else this.#end(body);
    });
  }

  /** The script in a reply. Only a text with the right digest is accepted. */
  #bodyIn(reply: string): Buffer | null {
    if (!reply.startsWith('$')) return null;
    const start = reply.indexOf('\r\n') + 2;
    const length = Number(reply.slice(1, start));
    const body = Buffer.from(reply.slice(start, start + length), 'latin1');
    return digestOfScript(body) === this.#digest ? body : null;
  }

  #end(body: Buffer | null): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#cancelTimeout();
    this.#onEnd(body);
    this.#context.loop.output.flush();
  }
}

/** The SHA-1 that EVALSHA names a script by. */
export function digestOfScript(body: Buffer): string {
  return createHash('sha1').update(body).digest('hex');
}

import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { getErrorMessage } from '@undermoon/runtime';
import { parseGrant } from '../auth/grant.ts';
import { createGrantedPrincipal } from '../auth/principal.ts';
import { ProxyError } from '../errors.ts';
import { errorReply } from '../protocol/replies.ts';
import type { PluginContext } from './api/plugin.ts';
import { markHandled } from './hook-result.ts';
import type { Plugin } from './parse-plugin.ts';
import type { PluginHost } from './plugin-host.ts';
import { type Caller, PENDING_CALLS_MAX, type SendRequest, ServerCalls } from './server-calls.ts';

const NO_CLUSTER = errorReply('ERR call() failed because the proxy has not served a cluster yet');

/** Runs the `setup` and `close` hooks of one event loop. */
export class PluginLifecycle {
  readonly #host: PluginHost;
  readonly #thread: number;
  readonly #send: SendRequest;
  /** The plugins that have been set up. */
  readonly #started = new Map<Plugin, PluginContext>();
  /** Resolves when the proxy serves a cluster or closes. */
  readonly #ready: Promise<unknown>;
  /** Resolves `#ready`. */
  #endWait: (() => void) | undefined;
  /** The number of calls that hooks have made before the proxy served a cluster. */
  #waitingCount = 0;
  /** Resolves with the failure of a `setup` hook, or `null`. */
  #setup: Promise<Error | null> | undefined;
  #closing: Promise<void> | undefined;

  /** @param database The database of the hooks' `call`. */
  constructor(host: PluginHost, thread: number, database: number) {
    this.#host = host;
    this.#thread = thread;
    this.#send = host.connect(createCaller(database));
    this.#ready = new Promise<void>((resolve) => (this.#endWait = host.onServing = resolve));
  }

  /**
   * Runs the `setup` hooks in order. If one waits for a `call`, which needs a running proxy, this resolves early and
   * the rest continue in the background. A later failure goes to `onFailure`.
   */
  async start(plugins: readonly Plugin[], onFailure: (error: Error) => void): Promise<void> {
    const result = await new Promise<Error | null | 'waits'>((resolve) => {
      this.#setup = this.#setUpAll(plugins, () => resolve('waits'));
      void this.#setup.then(resolve);
    });
    if (result === 'waits') this.#host.pendingSetup = this.#finishSetup(onFailure);
    else if (result !== null) {
      await this.close();
      throw result;
    }
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#closeAll());
  }

  /** Resolves with whether every plugin has been set up. */
  async #finishSetup(onFailure: (error: Error) => void): Promise<boolean> {
    const error = (await this.#setup) ?? null;
    if (this.#closing !== undefined) return false;
    if (error === null) this.#host.pendingSetup = null;
    else onFailure(error);
    return error === null;
  }

  async #setUpAll(plugins: readonly Plugin[], onWait: () => void): Promise<Error | null> {
    for (const plugin of plugins) {
      if (this.#closing !== undefined) break;
      try {
        await this.#setUp(plugin, onWait);
      } catch (cause) {
        const message = `plugin "${plugin.name}" failed in setup: ${getErrorMessage(cause)}`;
        return new ProxyError('LISTEN_FAILED', message, { cause });
      }
    }
    return null;
  }

  /**
   * Runs one `setup` hook. If it awaits a `call`, `onWait` is called and its timeout restarts once the proxy serves.
   */
  async #setUp(plugin: Plugin, onWait: () => void): Promise<void> {
    const host = this.#host;
    let onCall: (() => void) | undefined;
    const called = new Promise<void>((resolve) => (onCall = resolve));
    // These calls use RESP2.
    const { call } = new ServerCalls(2, (request) => {
      onCall?.();
      return this.#sendWhenReady(request);
    });
    const context = { thread: this.#thread, call };
    const done = markHandled((async () => plugin.setup?.(context))().then(() => true));
    // A hook that does not await its call is done by the next turn.
    const waits = called.then(() => setImmediate(false));
    // `false` comes from `waits`. `limit` rejects after the plugin's timeout.
    if ((await host.limit(plugin, () => Promise.race([done, waits]))) === false) {
      onWait();
      await this.#ready;
      await host.limit(plugin, () => done);
    }
    this.#started.set(plugin, context);
  }

  async #sendWhenReady(request: Buffer): Promise<Buffer> {
    if (!this.#host.isServing && ++this.#waitingCount > PENDING_CALLS_MAX) return NO_CLUSTER;
    await this.#ready;
    return this.#host.isServing ? this.#send(request) : NO_CLUSTER;
  }

  async #closeAll(): Promise<void> {
    const host = this.#host;
    this.#endWait?.();
    await this.#setup;
    for (const [plugin, context] of [...this.#started].toReversed()) {
      if (plugin.close === null) continue;
      // Interceptors first learn that their clients are gone.
      await setImmediate();
      await host
        .limit(plugin, () => plugin.close?.(context))
        .catch((error: unknown) => host.fail(plugin, 'close', '', error));
    }
    host.destroy();
  }
}

/** Creates the identity for the `call` of `setup` and `close`: all permissions, and no key prefix. */
function createCaller(database: number): Caller {
  // 1 is the number of segments in a key prefix, which this grant does not have.
  const grant = parseGrant({ rules: '~* &* +@all' }, 1);
  assert(grant.ok);
  const principal = createGrantedPrincipal(grant.value);
  // Lane 0 is the first of the shared connections to each backend.
  return { principal, database, protocol: 2, lane: 0 };
}

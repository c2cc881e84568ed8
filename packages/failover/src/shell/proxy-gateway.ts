import { setMaxListeners } from 'node:events';
import type { ConnectionOptions } from 'node:tls';
import {
  type Heartbeat,
  type LinkTracker,
  type NodeAddress,
  type ProxyMeta,
  type SpareAssignment,
  parseEpoch,
  encodeSetCluster,
  encodeSetRepl,
  buildSetCluster,
  buildSetRepl,
  explainForeignReply,
  HEARTBEAT_WATCH_MS,
  toLinkError,
  toLinkTarget,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { ControlResult } from '@undermoon/resp/node';
import { err, getOrCreate, type Clock, type Outcome } from '@undermoon/runtime';
import type { Secret } from '@undermoon/runtime/node';
import type { PushLease, PushParts } from '../core/effect.ts';
import type { Fetched, PushReply } from '../core/event.ts';
import type { PortFailure } from '../core/port-failure.ts';
import {
  parseFinishedTasks,
  parsePushError,
  parsePushReply,
  parseProbeReply,
} from '../core/proxy-replies.ts';
import { FailoverError } from '../errors.ts';
import { checkClientPort } from './check-client-port.ts';
import type { NewerData } from './newer-data.ts';
import { ProxyChannel } from './proxy-channel.ts';

interface Channels {
  readonly probe: ProxyChannel;
  readonly watch: ProxyChannel;
  readonly work: ProxyChannel;
  /** The last heartbeat. Most are the same as the one before, and need not be parsed again. */
  last?: { readonly text: string; readonly outcome: Outcome<Heartbeat | null, string> };
}

/** The result of a push. A `code` means that the last command failed; `repl` is set if SETREPL succeeded. */
export interface PushResult {
  readonly repl: PushReply | null;
  readonly cluster: PushReply | null;
  readonly code: string | null;
}

/** Settings of the gateway. */
export interface ProxyGatewayOptions {
  readonly clock: Clock;
  /** Timeout for connecting, and for each command. */
  readonly timeoutMs: number;
  /** Timeout for a probe, including connecting. Proxies derive their own deadlines from it. */
  readonly failureTimeoutMs: number;
  readonly compress: boolean;
  /** The password for admin commands, if the proxies require one. */
  readonly controlPassword?: Secret | null;
  /** Default: plaintext. */
  readonly tls?: ConnectionOptions | null;
  /** Receives the outcome of each probe. */
  readonly links?: LinkTracker;
  readonly newerData?: NewerData;
}

/**
 * Sends commands to proxies over three lazily opened connections each: one for probes, so that they never queue
 * behind a large document, one for watches, and one for everything else. A connection that failed or timed out gets no new commands
 * and closes once those in flight have ended.
 */
export class ProxyGateway {
  readonly #options: ProxyGatewayOptions;
  readonly #channels = new Map<NodeAddress, Channels>();
  readonly #destroyed = new AbortController();

  constructor(options: ProxyGatewayOptions) {
    this.#options = options;
    setMaxListeners(0, this.#destroyed.signal);
  }

  /** Connections that are open or opening. */
  get connectionCount(): number {
    let count = 0;
    for (const channels of this.#channels.values())
      count += channels.probe.size + channels.watch.size + channels.work.size;
    return count;
  }

  /**
   * Resolves on any timely reply of a proxy: with the heartbeat, with `null` for a proxy of undermoon 0.6.2, or with
   * an error if the proxy rejected the password or the command, or if a certificate was rejected.
   */
  async probe(
    address: NodeAddress,
    downSlots: number,
    spare?: SpareAssignment,
    isUnusable = false,
  ): Promise<Outcome<Heartbeat | null, string>> {
    const channels = this.#getChannels(address);
    const { failureTimeoutMs } = this.#options;
    const args = ['UMCTL', 'HEARTBEAT', 'TIMEOUT', String(failureTimeoutMs)];
    if (downSlots > 0) args.push('DOWN', String(downSlots));
    if (isUnusable) args.push('UNUSABLE');
    if (spare !== undefined)
      args.push(
        'SPARE',
        String(spare.epoch),
        ...[spare.clusterName, spare.member].filter((each) => each !== null),
      );
    const startedAt = this.#options.clock.monotonicMs();
    try {
      const reply = await channels.probe.callHedged(args, failureTimeoutMs);
      const foreign = reply.ok ? null : explainForeignReply(reply.message);
      if (foreign !== null) throw new FailoverError('PROXY_UNREACHABLE', `${address}: ${foreign}`);
      this.#recordProbe(address, null, startedAt);
      if (!reply.ok) return parseProbeReply(reply.message, true);
      const text = getReplyText(reply.value) ?? '';
      if (channels.last?.text !== text)
        channels.last = { text, outcome: parseProbeReply(text, false) };
      const { outcome } = channels.last;
      if (!outcome.ok && outcome.code === 'UNKNOWN_VALUE')
        this.#options.newerData?.record(`the heartbeat of proxy ${address}`, outcome.message);
      return outcome;
    } catch (error) {
      if (error instanceof FailoverError) this.#recordProbe(address, error, startedAt);
      if (!(error instanceof FailoverError) || error.code !== 'PROXY_AUTH_FAILED') throw error;
      return err(error.code, error.message);
    }
  }

  /** Resolves to false if the proxy's heartbeat has stayed that of the last probe for `HEARTBEAT_WATCH_MS`. */
  async watch(address: NodeAddress): Promise<boolean> {
    const { watch, last } = this.#getChannels(address);
    const reply = await watch.call(['UMCTL', 'WATCH', last?.text ?? ''], HEARTBEAT_WATCH_MS);
    return !reply.ok || getReplyText(reply.value) !== '0';
  }

  /** Aborts the watches permanently. */
  stopWatching(): void {
    for (const { watch } of this.#channels.values()) watch.destroy();
  }

  /** Opens a new connection to each of these client ports, and returns those that fail. */
  async checkClientPorts(ports: readonly NodeAddress[]): Promise<PortFailure[]> {
    const { clock, tls = null, failureTimeoutMs, timeoutMs } = this.#options;
    const connectTimeoutMs = Math.min(timeoutMs, failureTimeoutMs / 3);
    const { signal } = this.#destroyed;
    const options = { clock, tls, connectTimeoutMs, replyTimeoutMs: timeoutMs, signal };
    const results = await Promise.all(ports.map((port) => checkClientPort(port, options)));
    return results.filter((failure) => failure !== null);
  }

  /** Fetches the proxy's epoch and its finished migrations. */
  async inspect(address: NodeAddress): Promise<Fetched<'inspected'>> {
    const requests = [
      this.#umctl(address, ['GETEPOCH']),
      this.#umctl(address, ['INFOMGR']),
    ] as const;
    // Leave nothing in flight when one of them fails.
    await Promise.allSettled(requests);
    const [epochReply, tasksReply] = await Promise.all(requests);
    const epoch = epochReply.ok ? parseEpoch(getReplyText(epochReply.value)) : null;
    const list = tasksReply.ok ? tasksReply.value : null;
    const tasks =
      list && parseFinishedTasks(list.type === 'array' ? list.items.map(getReplyText) : null);
    const errorCode = epoch === null || tasks === null ? 'PROXY_REFUSED' : null;
    return {
      epoch,
      tasks: tasks?.ok === true ? tasks.value : [],
      code: tasks?.ok === false ? 'PROXY_BAD_REPLY' : errorCode,
    };
  }

  /** Sends SETREPL and, if that succeeds, SETCLUSTER. Failures are returned in the result. */
  async push(
    address: NodeAddress,
    meta: ProxyMeta,
    parts: PushParts,
    lease: PushLease | null,
  ): Promise<PushResult> {
    // The coordinator's token lacks the admin role. The proxy must not serve the cluster without its users.
    if (meta.users === 'redacted') return { repl: null, cluster: null, code: 'USERS_REDACTED' };
    let repl: PushReply | null = null;
    let cluster: PushReply | null = null;
    try {
      if (parts.repl) {
        const args = encodeSetRepl(buildSetRepl(meta, { ...lease }));
        repl = await this.#send(address, ['SETREPL', ...args]);
      }
      if (parts.cluster) {
        const { compress } = this.#options;
        const args = encodeSetCluster(buildSetCluster(meta, { ...lease }), { compress });
        cluster = await this.#send(address, ['SETCLUSTER', ...args]);
      }
      return { repl, cluster, code: null };
    } catch (error) {
      if (!(error instanceof FailoverError)) throw error;
      return { repl, cluster, code: error.code };
    }
  }

  /** Closes the connections to a removed proxy. */
  forget(address: NodeAddress): void {
    const channels = this.#channels.get(address);
    this.#channels.delete(address);
    this.#options.links?.retain(({ name }) => name !== address);
    channels?.probe.destroy();
    channels?.watch.destroy();
    channels?.work.destroy();
  }

  /** Closes all connections. Commands in flight fail. */
  destroy(): void {
    this.#destroyed.abort();
    for (const address of this.#channels.keys()) this.forget(address);
  }

  #recordProbe(address: NodeAddress, failure: FailoverError | null, startedAt: number): void {
    const { links, clock } = this.#options;
    // A probe that `forget` has aborted must not bring the proxy back.
    if (!this.#channels.has(address)) return;
    const error =
      failure &&
      toLinkError({ code: failure.code, message: failure.message.replace(`${address}: `, '') });
    links?.record(toLinkTarget('control', address), error, startedAt, clock.monotonicMs());
  }

  async #send(address: NodeAddress, args: readonly string[]): Promise<PushReply> {
    const reply = await this.#umctl(address, args);
    if (reply.ok) return parsePushReply(getReplyText(reply.value));
    const outcome = parsePushError(reply.message);
    if (outcome.ok) return outcome.value;
    if (outcome.code === 'PROXY_NOT_MY_META' || outcome.code === 'PROXY_RESTARTED') {
      // Each connection may lead to a process that no longer has this address.
      const { probe, watch, work } = this.#getChannels(address);
      probe.renew();
      watch.renew();
      work.renew();
    }
    throw new FailoverError(outcome.code, `${address}: ${outcome.message}`);
  }

  async #umctl(address: NodeAddress, args: readonly string[]): Promise<ControlResult> {
    return this.#getChannels(address).work.call(['UMCTL', ...args]);
  }

  #getChannels(address: NodeAddress): Channels {
    if (this.#destroyed.signal.aborted)
      throw new FailoverError('CLOSED', 'the coordinator is closed');

    const {
      clock,
      timeoutMs,
      failureTimeoutMs,
      controlPassword = null,
      tls = null,
    } = this.#options;
    const common = { address, clock, controlPassword, tls };
    return getOrCreate(this.#channels, address, () => ({
      probe: new ProxyChannel({ ...common, timeoutMs: failureTimeoutMs }),
      watch: new ProxyChannel({ ...common, timeoutMs }),
      work: new ProxyChannel({ ...common, timeoutMs }),
    }));
  }
}

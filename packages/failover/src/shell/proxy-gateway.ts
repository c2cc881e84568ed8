import type { MigrationTask, NodeAddress, ProxyMeta, Epoch } from '@undermoon/cluster-meta';
import {
  encodeSetCluster,
  encodeSetRepl,
  parseInfoRepl,
  buildSetCluster,
  buildSetRepl,
} from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import type { LeaseGrant, PushParts } from '../core/effect.ts';
import type { PushReply } from '../core/event.ts';
import {
  parseEpochReply,
  parseFinishedTasks,
  parsePushError,
  parsePushReply,
  parseLeaseToken,
} from '../core/proxy-replies.ts';
import type { ServerStatus } from '../core/server-status.ts';
import { toServerStatuses } from '../core/server-status.ts';
import { FailoverError } from '../errors.ts';
import { ProxyChannel } from './proxy-channel.ts';

/** The state that a proxy reports about itself. */
export interface Inspection {
  readonly epoch: Epoch | null;
  readonly tasks: readonly MigrationTask[];
  /** `null` if the proxy did not report the status of its Redis servers. */
  readonly servers: readonly ServerStatus[] | null;
  /** The error code if a reply was unusable. */
  readonly code: string | null;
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
  /** Timeout for a probe, including connecting. */
  readonly probeTimeoutMs: number;
  readonly compress: boolean;
  /** The password for admin commands, if the proxies require one. */
  readonly controlPassword?: string | null;
  /** Lease duration; 0 disables leases. */
  readonly leaseMs: number;
}

/**
 * Sends commands to proxies over two lazily opened connections each: one for probes, so that they never queue
 * behind a large document, and one for everything else. A connection that failed or timed out gets no new commands
 * and closes once those in flight have ended.
 */
export class ProxyGateway {
  readonly #options: ProxyGatewayOptions;
  readonly #channels = new Map<
    NodeAddress,
    { readonly probe: ProxyChannel; readonly work: ProxyChannel }
  >();
  #isDestroyed = false;

  constructor(options: ProxyGatewayOptions) {
    this.#options = options;
  }

  /** Connections that are open or opening. */
  get connectionCount(): number {
    let count = 0;
    for (const channels of this.#channels.values())
      count += channels.probe.size + channels.work.size;
    return count;
  }

  /**
   * Resolves on any reply within the timeout, with the token for the next lease. Proxies without lease support send
   * an error reply, which resolves with `null`.
   */
  async probe(address: NodeAddress, lease: LeaseGrant): Promise<number | null> {
    const { clock, probeTimeoutMs } = this.#options;
    const channel = this.#getChannels(address).probe;
    const expiresAt = clock.monotonicMs() + probeTimeoutMs;
    for (;;) {
      try {
        const reply = await channel.callWithin(
          buildProbeArgs(lease),
          expiresAt - clock.monotonicMs(),
        );
        return parseLeaseToken(getReplyText(reply));
      } catch (error) {
        // A connection attempt started by an earlier probe can time out before this probe does.
        const isEarlier =
          hasErrorCode(error, 'PROXY_TIMEOUT') && clock.monotonicMs() < expiresAt - 1;
        if (!isEarlier || this.#isDestroyed) throw error;
      }
    }
  }

  /** Fetches the proxy's epoch, its finished migrations and the status of its Redis servers. */
  async inspect(address: NodeAddress): Promise<Inspection> {
    const requests = [
      this.#umctl(address, ['GETEPOCH']),
      this.#umctl(address, ['INFOMGR']),
      this.#umctl(address, ['INFOREPL']),
    ] as const;
    // Leave nothing in flight when one of them fails.
    await Promise.allSettled(requests);
    const [epochReply, tasksReply, serversReply] = await Promise.all(requests);
    const epoch = parseEpochReply(getReplyText(epochReply));
    const taskTexts = tasksReply.type === 'array' ? tasksReply.items.map(getReplyText) : null;
    const tasks = tasksReply.type === 'error' ? null : parseFinishedTasks(taskTexts);
    // Server status is optional: without it, the proxy's servers are just not monitored.
    const servers = serversReply.type === 'error' ? null : parseInfoRepl(serversReply);
    const errorCode = epoch === null || tasks === null ? 'PROXY_REFUSED' : null;
    return {
      epoch,
      tasks: tasks?.ok === true ? tasks.value : [],
      servers: servers?.ok === true ? toServerStatuses(servers.value) : null,
      code: tasks?.ok === false || servers?.ok === false ? 'PROXY_BAD_REPLY' : errorCode,
    };
  }

  /** Sends SETREPL and, if that succeeds, SETCLUSTER. Failures are returned in the result. */
  async push(address: NodeAddress, meta: ProxyMeta, parts: PushParts): Promise<PushResult> {
    const channel = this.#getChannels(address).work;
    let repl: PushReply | null = null;
    let cluster: PushReply | null = null;
    try {
      if (parts.repl) {
        this.#announceLease(address);
        const args = encodeSetRepl(buildSetRepl(meta));
        repl = await this.#send(channel, address, ['SETREPL', ...args]);
      }
      if (parts.cluster) {
        const { compress } = this.#options;
        const args = encodeSetCluster(buildSetCluster(meta), { compress });
        cluster = await this.#send(channel, address, ['SETCLUSTER', ...args]);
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
    channels?.probe.destroy();
    channels?.work.destroy();
  }

  /** Closes all connections. Commands in flight fail. */
  destroy(): void {
    this.#isDestroyed = true;
    for (const address of this.#channels.keys()) this.forget(address);
  }

  /**
   * A newly started proxy may get its roles before its first probe, and must already know that a master it does not
   * serve will be failed over. The reply is ignored, because undermoon 0.6.2 does not support the command.
   */
  #announceLease(address: NodeAddress): void {
    const { leaseMs } = this.#options;
    if (leaseMs === 0) return;
    this.#umctl(address, ['LEASE', '0', String(leaseMs)]).catch(() => undefined);
  }

  async #send(
    channel: ProxyChannel,
    address: NodeAddress,
    args: readonly string[],
  ): Promise<PushReply> {
    const reply = await this.#umctl(address, args);
    if (reply.type !== 'error') return parsePushReply(getReplyText(reply));
    const outcome = parsePushError(reply.value);
    if (outcome.ok) return outcome.value;
    if (outcome.code === 'PROXY_NOT_MY_META') channel.renew();
    throw new FailoverError(outcome.code, `${address}: ${outcome.message}`);
  }

  async #umctl(address: NodeAddress, args: readonly string[]): Promise<RespValue> {
    return this.#getChannels(address).work.call(['UMCTL', ...args]);
  }

  #getChannels(address: NodeAddress): {
    readonly probe: ProxyChannel;
    readonly work: ProxyChannel;
  } {
    if (this.#isDestroyed) throw new FailoverError('CLOSED', 'the coordinator is closed');
    const existing = this.#channels.get(address);
    if (existing !== undefined) return existing;
    const { clock, timeoutMs, probeTimeoutMs, controlPassword = null } = this.#options;
    const channels = {
      probe: new ProxyChannel({ address, clock, controlPassword, timeoutMs: probeTimeoutMs }),
      work: new ProxyChannel({ address, clock, controlPassword, timeoutMs }),
    };
    this.#channels.set(address, channels);
    return channels;
  }
}

function buildProbeArgs(lease: LeaseGrant): readonly string[] {
  const { token, leaseMs, epoch, isAlone, downSlots } = lease;
  const numbers = [token, leaseMs, epoch].map(String);
  const down = downSlots > 0 ? ['DOWN', String(downSlots)] : [];
  return ['UMCTL', 'LEASE', ...numbers, ...(isAlone ? ['ALONE'] : []), ...down];
}

function hasErrorCode(error: unknown, code: FailoverError['code']): boolean {
  return error instanceof FailoverError && error.code === code;
}

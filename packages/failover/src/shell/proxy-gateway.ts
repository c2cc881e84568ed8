import type { MigrationTask, NodeAddress, ProxyMeta, Epoch } from '@undermoon/cluster-meta';
import {
  encodeSetCluster,
  encodeSetRepl,
  parseInfoRepl,
  setClusterOf,
  setReplOf,
} from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import type { LeaseGrant, PushParts } from '../core/effect.ts';
import type { PushReply } from '../core/event.ts';
import {
  epochReplyOf,
  finishedTasksOf,
  pushRefusalOf,
  pushReplyOf,
  tokenOf,
} from '../core/proxy-replies.ts';
import type { ServerSight } from '../core/server-sight.ts';
import { toServerSights } from '../core/server-sight.ts';
import { FailoverError } from '../errors.ts';
import { ProxyLane } from './proxy-lane.ts';

/** The answers of a proxy about itself. */
export interface Inspection {
  readonly epoch: Epoch | null;
  readonly tasks: readonly MigrationTask[];
  /** Null: it did not tell about its Redis servers. */
  readonly servers: readonly ServerSight[] | null;
  /** Why an answer could not be used; null: all could. */
  readonly code: string | null;
}

/** Outcome of a push. With a `code`, the last command failed; `repl` tells how far it came. */
export interface PushResult {
  readonly repl: PushReply | null;
  readonly cluster: PushReply | null;
  readonly code: string | null;
}

/** Settings of the gateway. */
export interface ProxyGatewayOptions {
  readonly clock: Clock;
  /** For connecting, and for each command. */
  readonly timeoutMs: number;
  /** For a probe, connecting included. */
  readonly probeTimeoutMs: number;
  readonly compress: boolean;
  /** The password for orders; null: none is needed. */
  readonly controlPassword?: string | null;
  /** 0: proxies serve without a lease. */
  readonly leaseMs: number;
}

/**
 * Talks to proxies over at most two connections each, opened when needed: one for probes only, so that
 * they never wait behind a large document, and one for everything else. A connection that failed or
 * timed out gets no new commands; it closes when those under way have ended.
 */
export class ProxyGateway {
  readonly #options: ProxyGatewayOptions;
  readonly #lanes = new Map<NodeAddress, { readonly probe: ProxyLane; readonly work: ProxyLane }>();
  #isDestroyed = false;

  constructor(options: ProxyGatewayOptions) {
    this.#options = options;
  }

  /** Connections that are open or opening. */
  get connectionCount(): number {
    let count = 0;
    for (const lanes of this.#lanes.values()) count += lanes.probe.size + lanes.work.size;
    return count;
  }

  /**
   * Fulfilled by any reply within the time limit, even an error reply, as proxies without leases give it (null). Others
   * answer with the token for the next lease.
   */
  async probe(address: NodeAddress, lease: LeaseGrant): Promise<number | null> {
    const { clock, probeTimeoutMs } = this.#options;
    const lane = this.#lanesOf(address).probe;
    const expiresAt = clock.monotonicMs() + probeTimeoutMs;
    for (;;) {
      try {
        const reply = await lane.callWithin(probeWords(lease), expiresAt - clock.monotonicMs());
        return tokenOf(textOf(reply));
      } catch (error) {
        // An attempt to connect that an earlier probe began may expire before this probe does.
        const isEarlier = isFailover(error, 'PROXY_TIMEOUT') && clock.monotonicMs() < expiresAt - 1;
        if (!isEarlier || this.#isDestroyed) throw error;
      }
    }
  }

  /** Asks for the epoch of the metadata, for the finished migrations and about the Redis servers. */
  async inspect(address: NodeAddress): Promise<Inspection> {
    const requests = [
      this.#umctl(address, ['GETEPOCH']),
      this.#umctl(address, ['INFOMGR']),
      this.#umctl(address, ['INFOREPL']),
    ] as const;
    // Leave nothing in flight when one of them fails.
    await Promise.allSettled(requests);
    const [epochReply, tasksReply, serversReply] = await Promise.all(requests);
    const epoch = epochReplyOf(textOf(epochReply));
    const taskTexts = tasksReply.type === 'array' ? tasksReply.items.map(textOf) : null;
    const tasks = tasksReply.type === 'error' ? null : finishedTasksOf(taskTexts);
    // A proxy that does not tell about its servers is not watched for them. That is no failure.
    const servers = serversReply.type === 'error' ? null : parseInfoRepl(serversReply);
    const refusedCode = epoch === null || tasks === null ? 'PROXY_REFUSED' : null;
    return {
      epoch,
      tasks: tasks?.ok === true ? tasks.value : [],
      servers: servers?.ok === true ? toServerSights(servers.value) : null,
      code: tasks?.ok === false || servers?.ok === false ? 'PROXY_BAD_REPLY' : refusedCode,
    };
  }

  /** Sends metadata: SETREPL, and only if that was taken, SETCLUSTER. Does not reject. */
  async push(address: NodeAddress, meta: ProxyMeta, parts: PushParts): Promise<PushResult> {
    const lane = this.#lanesOf(address).work;
    let repl: PushReply | null = null;
    let cluster: PushReply | null = null;
    try {
      if (parts.repl) {
        this.#announceLease(address);
        const words = encodeSetRepl(setReplOf(meta));
        repl = await this.#send(lane, address, ['SETREPL', ...words]);
      }
      if (parts.cluster) {
        const { compress } = this.#options;
        const words = encodeSetCluster(setClusterOf(meta), { compress });
        cluster = await this.#send(lane, address, ['SETCLUSTER', ...words]);
      }
      return { repl, cluster, code: null };
    } catch (error) {
      if (!(error instanceof FailoverError)) throw error;
      return { repl, cluster, code: error.code };
    }
  }

  /** Closes what is open towards a proxy that is no longer known. */
  forget(address: NodeAddress): void {
    const lanes = this.#lanes.get(address);
    this.#lanes.delete(address);
    lanes?.probe.destroy();
    lanes?.work.destroy();
  }

  /** Closes everything. Commands under way fail. */
  destroy(): void {
    this.#isDestroyed = true;
    for (const address of this.#lanes.keys()) this.forget(address);
  }

  /**
   * A proxy that was just started may get its roles before the first ping. By then it has to know that a master which
   * it does not serve would be failed over. The answer does not matter, because a proxy of undermoon 0.6.2 does not
   * know the command.
   */
  #announceLease(address: NodeAddress): void {
    const { leaseMs } = this.#options;
    if (leaseMs === 0) return;
    this.#umctl(address, ['LEASE', '0', String(leaseMs)]).catch(() => undefined);
  }

  async #send(lane: ProxyLane, address: NodeAddress, words: readonly string[]): Promise<PushReply> {
    const reply = await this.#umctl(address, words);
    if (reply.type !== 'error') return pushReplyOf(textOf(reply));
    const refusal = pushRefusalOf(reply.value);
    if (refusal.ok) return refusal.value;
    if (refusal.code === 'PROXY_NOT_MY_META') lane.renew();
    throw new FailoverError(refusal.code, `${address}: ${refusal.message}`);
  }

  async #umctl(address: NodeAddress, words: readonly string[]): Promise<RespValue> {
    return this.#lanesOf(address).work.call(['UMCTL', ...words]);
  }

  #lanesOf(address: NodeAddress): { readonly probe: ProxyLane; readonly work: ProxyLane } {
    if (this.#isDestroyed) throw new FailoverError('CLOSED', 'the coordinator is closed');
    const known = this.#lanes.get(address);
    if (known !== undefined) return known;
    const { clock, timeoutMs, probeTimeoutMs, controlPassword = null } = this.#options;
    const lanes = {
      probe: new ProxyLane({ address, clock, controlPassword, timeoutMs: probeTimeoutMs }),
      work: new ProxyLane({ address, clock, controlPassword, timeoutMs }),
    };
    this.#lanes.set(address, lanes);
    return lanes;
  }
}

function probeWords(lease: LeaseGrant): readonly string[] {
  const { token, leaseMs, epoch, isAlone, downSlots } = lease;
  const numbers = [token, leaseMs, epoch].map(String);
  const down = downSlots > 0 ? ['DOWN', String(downSlots)] : [];
  return ['UMCTL', 'LEASE', ...numbers, ...(isAlone ? ['ALONE'] : []), ...down];
}

function isFailover(error: unknown, code: FailoverError['code']): boolean {
  return error instanceof FailoverError && error.code === code;
}

// Keeps one Redis server in its desired role, as the real proxy does. Reconciliation passes run one at a time on
// the latest metadata.

import type { BackendInfo, NodeAddress, ReplEntry, ReplPeer } from '@undermoon/cluster-meta';
import {
  parseSyncReport,
  isReportedMaster,
} from '@undermoon/proxy-core/internal/node/replication/replication-info';
import {
  getHealth,
  getMaster,
  nextAction,
  NOT_OBSERVED,
  type ObservedRole,
} from '@undermoon/proxy-core/internal/node/replication/replication';
import {
  NO_RECORD,
  recordObservation,
  recordRoleChange,
  recordSyncReport,
  type ServerRecord,
} from '@undermoon/proxy-core/internal/node/replication/server-record';
import type { RespValue } from '@undermoon/resp';
import type { Process } from '../engine/index.ts';
import { MemoryGuard } from './memory-guard.ts';
import type { ProxyLease } from './proxy-lease.ts';
import type { RedisServer } from './redis-server.ts';

const CHECK_MS = 1000;
const RETRY_MS = 50;
const COMMAND_TIMEOUT_MS = 1000;
/** A login that no master accepts. */
const INVALID_LOGIN = -1;

/** The proxy at the other end of the replication link. */
export interface PartnerProxy {
  readonly process: Process;
  infoRepl(): RespValue;
  passwordFor(master: NodeAddress): number | 'later';
}

/** The server's local proxy. */
export interface OwnProxy {
  readonly process: Process;
  readonly lease: ProxyLease;
  readonly trace: (text: () => string) => void;
  mayPromote(watch: ServerWatch): boolean;
  peerAt(address: NodeAddress): PartnerProxy | undefined;
  ask<T>(
    proxy: PartnerProxy,
    query: () => T,
    onReply: (value: T) => void,
    onFailure: () => void,
  ): void;
}

/** Monitors one server and reconciles its role. */
export class ServerWatch {
  readonly server: RedisServer;
  desired: ReplEntry;
  readonly #proxy: OwnProxy;
  readonly #guard: MemoryGuard;
  readonly #life: number;
  #observed: ObservedRole = NOT_OBSERVED;
  #record: ServerRecord = NO_RECORD;
  #retryMs = RETRY_MS;
  /** The most recently desired master. */
  #followed: ReplPeer | null = null;
  #isBusy = false;
  #isStale = false;
  #cancelTimer: () => void = () => undefined;

  constructor(proxy: OwnProxy, server: RedisServer, desired: ReplEntry) {
    this.#proxy = proxy;
    this.server = server;
    this.desired = desired;
    this.#life = proxy.process.life;
    this.#guard = new MemoryGuard(server, {
      startedAt: proxy.process.machine.queue.now,
      isWatched: () => proxy.lease.isArmed,
      isAlone: () => proxy.lease.isAlone,
      askPartner: (onReply) => this.#askPartner(onReply),
      trace: proxy.trace,
    });
    this.#watchReplica();
  }

  /** `true` unless the server is suspected of having restarted with data loss. */
  get isServed(): boolean {
    return this.desired.peers.length === 0 || this.#guard.isServed;
  }

  get isFollowed(): boolean {
    return this.#observed.kind === 'master' && this.#observed.replicas.length > 0;
  }

  setDesired(entry: ReplEntry): void {
    const { desired } = this;
    this.#record = recordRoleChange(this.#record, desired, entry);
    this.desired = entry;
    this.#followed = getMaster(desired) ?? this.#followed;
    if (desired.role !== entry.role) {
      this.#guard.forget();
      if (entry.role === 'master' && this.#observed.kind === 'replica') this.#guard.accept();
    }
    this.#retryMs = RETRY_MS;
    this.reconcile();
  }

  /** The current master and its proxy, or `null` if unknown. May differ from the desired peer. */
  get source(): ReplPeer | null {
    const address = this.server.master?.address;
    const known = [this.#followed, this.desired.peers[0] ?? null];
    return known.find((peer) => peer !== null && peer.nodeAddress === address) ?? null;
  }

  /** The connection to the server was lost. */
  onDown(): void {
    this.#observe({ kind: 'unreachable', reason: 'the connection was lost' });
    if (!this.#isBusy) this.#schedule();
  }

  status(): BackendInfo {
    const { downSince: lastFailedAt, inSyncAt: copiedAt } = this.#record;
    const now = this.#proxy.process.monotonicMs();
    const observed = this.#observed;
    const status = {
      observedRole: observed.kind,
      link: observed.kind === 'replica' ? observed.link : 'none',
      offset: null,
      state: getHealth(this.desired, observed),
      downForMs: lastFailedAt === null ? 0 : Math.max(1, Math.round(now - lastFailedAt)),
      lastInSyncAgoMs: copiedAt === null ? null : Math.round(now - copiedAt),
      lastContactAgoMs: null,
      keyCount: this.server.keyCount,
      sampledAgoMs: 0,
      history: this.server.history,
      isLoading: false,
      hasDataLoss: this.#isLost,
      isBehindReplica: this.#isLost && this.#guard.isBehindReplica,
      isUnresponsive: false,
    };
    return { ...this.desired, status };
  }

  /** Reconciles now, or again after the pass in progress. */
  reconcile(): void {
    this.#cancelTimer();
    this.#isStale = this.#isBusy;
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#pass(() => {
      this.#isBusy = false;
      if (this.#isStale) this.reconcile();
      else this.#schedule();
    });
  }

  /** Stays set after the server leaves its cluster, until it joins another one. */
  get hasDataLoss(): boolean {
    return this.desired.role === 'master' && this.#guard.isLost;
  }

  get #isLost(): boolean {
    return this.hasDataLoss && this.desired.clusterName !== null;
  }

  #pass(onEnd: () => void): void {
    const { server, desired } = this;
    if (server.process.isFrozen) {
      this.#proxy.process.after(COMMAND_TIMEOUT_MS, () => {
        if (server.process.isFrozen) this.onDown();
        onEnd();
      });
      return;
    }
    const observed = observeRole(server);
    const act = (): void => {
      this.#observe(observed);
      this.#act(onEnd);
    };
    const isGuarded = desired.role === 'master' && desired.clusterName !== null;
    if (observed.kind === 'unreachable' || !isGuarded) act();
    else this.#guard.evaluate(desired, observed, act);
  }

  #act(onEnd: () => void): void {
    const { server, desired } = this;
    const action = nextAction(desired, this.#observed);
    const [master] = desired.peers;
    if (action.kind === 'promote') {
      if (this.#proxy.mayPromote(this)) {
        this.#proxy.trace(() => `${server.address} becomes a master: ${server.values.join(' ')}`);
        server.promote();
        this.#observe(observeRole(server));
      }
    } else if (action.kind === 'follow' && master !== undefined) {
      const follow = (): void => {
        if (this.desired === desired && server.process.isActive) {
          this.#proxy.trace(() => `${server.address} becomes a replica of ${master.nodeAddress}`);
          server.follow(master.nodeAddress);
          this.#observe(observeRole(server));
        }
        onEnd();
      };
      this.#whenSucceeded(master.nodeAddress, onEnd, () => this.#logIn(true, follow));
      return;
    } else if (desired.role === 'replica' && server.link === 'connect' && !server.isMaster) {
      this.#logIn(false, onEnd);
      return;
    }
    onEnd();
  }

  /** Waits to demote a master until its successor's proxy reports the promotion. */
  #whenSucceeded(successor: NodeAddress, onNotYet: () => void, onReady: () => void): void {
    if (!this.#proxy.lease.isArmed || this.#observed.kind !== 'master') return onReady();
    this.#askPartner((reply) => {
      if (reply !== null && isReportedMaster(reply, successor)) onReady();
      else onNotYet();
    });
  }

  /** Reauthenticates a replica that lost its link while catching up for a takeover. */
  logInAt(master: ReplPeer | null): void {
    this.#askForLogin(master, false, () => undefined);
  }

  #logIn(isNew: boolean, onEnd: () => void): void {
    this.#askForLogin(this.desired.peers[0] ?? null, isNew, onEnd);
  }

  /** Fetches replication credentials with UMCTL REPLUSER and applies them. */
  #askForLogin(master: ReplPeer | null, isNew: boolean, onEnd: () => void): void {
    const { server } = this;
    const partner = master === null ? undefined : this.#proxy.peerAt(master.proxyAddress);
    const later = (): void => {
      if (isNew) server.login = INVALID_LOGIN;
      onEnd();
    };
    if (partner === undefined || master === null) return onEnd();
    this.#proxy.ask(
      partner,
      () => partner.passwordFor(master.nodeAddress),
      (password) => {
        if (password === 'later') return later();
        server.login = password;
        onEnd();
      },
      later,
    );
  }

  #askPartner(onReply: (reply: RespValue | null) => void): void {
    const [peer] = this.desired.peers;
    const partner = peer === undefined ? undefined : this.#proxy.peerAt(peer.proxyAddress);
    if (partner === undefined) return onReply(null);
    this.#proxy.ask(
      partner,
      () => partner.infoRepl(),
      onReply,
      () => onReply(null),
    );
  }

  /** Polls the master's proxy for the sync state of this replica. */
  #watchReplica(): void {
    const requestedAt = this.#proxy.process.monotonicMs();
    const { desired } = this;
    const [peer] = desired.peers;
    const again = (): void => {
      this.#proxy.process.after(CHECK_MS, () => this.#watchReplica());
    };
    if (desired.role === 'master' || peer === undefined) return again();
    this.#askPartner((reply) => {
      if (reply !== null && this.desired === desired) {
        const report = parseSyncReport(reply, peer.nodeAddress, desired.nodeAddress);
        this.#record = recordSyncReport(this.#record, report, requestedAt);
      }
      again();
    });
  }

  #observe(observed: ObservedRole): void {
    this.#observed = observed;
    const { process } = this.#proxy;
    // Report a master that lost its data as down since before its current process started.
    const seen: ObservedRole = this.#isLost ? { kind: 'unreachable', reason: 'lost' } : observed;
    const uptimeMs = this.#isLost ? process.machine.queue.now - this.server.startedAt : 0;
    this.#record = recordObservation(
      this.#record,
      this.desired,
      seen,
      process.monotonicMs() - uptimeMs,
    );
  }

  #schedule(): void {
    this.#cancelTimer();
    if (this.#proxy.process.life !== this.#life) return;
    let delayMs = CHECK_MS;
    if (!this.#isLost && getHealth(this.desired, this.#observed) === 'ok') {
      this.#retryMs = RETRY_MS;
    } else {
      delayMs = Math.min(this.#retryMs, CHECK_MS);
      this.#retryMs = Math.min(this.#retryMs * 2, CHECK_MS);
    }
    this.#cancelTimer = this.#proxy.process.after(delayMs, () => this.reconcile());
  }
}

/** Models the reply to ROLE. */
function observeRole(server: RedisServer): ObservedRole {
  if (!server.process.isRunning) return { kind: 'unreachable', reason: 'connection refused' };
  const { master, offset } = server;
  if (master === null) {
    const replicas = server.replicas.map(({ replica, ackedOffset }) => ({
      host: replica.host,
      port: replica.port,
      offset: ackedOffset,
    }));
    return { kind: 'master', offset, replicas };
  }
  const { host: masterHost, port: masterPort } = master;
  return { kind: 'replica', masterHost, masterPort, link: server.link, offset };
}

// Keeps one Redis server in its wanted role, as the proxy's own runner does: one look after another, each on the newest
// metadata.

import type { BackendInfo, NodeAddress, ReplEntry, ReplPeer } from '@undermoon/cluster-meta';
import {
  copyReportOf,
  isMasterBy,
} from '@undermoon/proxy-core/internal/node/replication/replication-info';
import {
  healthOf,
  masterOf,
  nextAction,
  NOT_OBSERVED,
  type ObservedRole,
} from '@undermoon/proxy-core/internal/node/replication/replication';
import {
  NO_RECORD,
  recordLook,
  recordWanted,
  recordWord,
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
const NOBODY = -1;

/** Another proxy, which is asked about the server at the other end of the replication. */
export interface PartnerProxy {
  readonly process: Process;
  infoRepl(): RespValue;
  passwordFor(master: NodeAddress): number | 'later';
}

/** The proxy beside the server. */
export interface OwnProxy {
  readonly process: Process;
  readonly lease: ProxyLease;
  readonly tell: (text: () => string) => void;
  mayPromote(watch: ServerWatch): boolean;
  peerAt(address: NodeAddress): PartnerProxy | undefined;
  ask<T>(
    proxy: PartnerProxy,
    question: () => T,
    onAnswer: (value: T) => void,
    onFailure: () => void,
  ): void;
}

/** The watch over one server. */
export class ServerWatch {
  readonly server: RedisServer;
  wanted: ReplEntry;
  readonly #proxy: OwnProxy;
  readonly #guard: MemoryGuard;
  readonly #life: number;
  #observed: ObservedRole = NOT_OBSERVED;
  #record: ServerRecord = NO_RECORD;
  #retryMs = RETRY_MS;
  /** Whom it was to follow last. */
  #followed: ReplPeer | null = null;
  #isBusy = false;
  #isStale = false;
  #cancelTimer: () => void = () => undefined;

  constructor(proxy: OwnProxy, server: RedisServer, wanted: ReplEntry) {
    this.#proxy = proxy;
    this.server = server;
    this.wanted = wanted;
    this.#life = proxy.process.life;
    this.#guard = new MemoryGuard(server, {
      startedAt: proxy.process.machine.queue.now,
      isWatched: () => proxy.lease.isArmed,
      isAlone: () => proxy.lease.isAlone,
      askPartner: (onReply) => this.#askPartner(onReply),
      tell: proxy.tell,
    });
    this.#watchCopy();
  }

  /** Clients may use the server as a master, as far as its memory is concerned. */
  get isServed(): boolean {
    return this.wanted.peers.length === 0 || this.#guard.isServed;
  }

  get isFollowed(): boolean {
    return this.#observed.kind === 'master' && this.#observed.replicas.length > 0;
  }

  want(entry: ReplEntry): void {
    const { wanted } = this;
    this.#record = recordWanted(this.#record, wanted, entry);
    this.wanted = entry;
    this.#followed = masterOf(wanted) ?? this.#followed;
    if (wanted.role !== entry.role) {
      this.#guard.forget();
      if (entry.role === 'master' && this.#observed.kind === 'replica') this.#guard.accept();
    }
    this.#retryMs = RETRY_MS;
    this.look();
  }

  /** The master that it follows, if it is known beside which proxy that is: the new partner may be another one. */
  get source(): ReplPeer | null {
    const address = this.server.master?.address;
    const known = [this.#followed, this.wanted.peers[0] ?? null];
    return known.find((peer) => peer !== null && peer.nodeAddress === address) ?? null;
  }

  /** The connection to the server was lost. */
  onDown(): void {
    this.#see({ kind: 'unreachable', reason: 'the connection was lost' });
    if (!this.#isBusy) this.#schedule();
  }

  status(): BackendInfo {
    const { missedAt, copiedAt } = this.#record;
    const now = this.#proxy.process.monotonicMs();
    const observed = this.#observed;
    const status = {
      observedRole: observed.kind,
      link: observed.kind === 'replica' ? observed.link : 'none',
      offset: null,
      state: healthOf(this.wanted, observed),
      downForMs: missedAt === null ? 0 : Math.max(1, Math.round(now - missedAt)),
      lastInSyncAgoMs: copiedAt === null ? null : Math.round(now - copiedAt),
      lastContactAgoMs: null,
      keyCount: this.server.keyCount,
      sampledAgoMs: 0,
      history: this.server.history,
      isLoading: false,
      hasDataLoss: this.#isLost,
      isBehindReplica: this.#isLost && this.#guard.isOutdone,
      isUnresponsive: false,
    };
    return { ...this.wanted, status };
  }

  /** Looks now, or once more after the look that is under way. */
  look(): void {
    this.#cancelTimer();
    this.#isStale = this.#isBusy;
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#pass(() => {
      this.#isBusy = false;
      if (this.#isStale) this.look();
      else this.#schedule();
    });
  }

  /** Also once it has left its cluster, until it joins another one. */
  get hasLostMemory(): boolean {
    return this.wanted.role === 'master' && this.#guard.isLost;
  }

  get #isLost(): boolean {
    return this.hasLostMemory && this.wanted.clusterName !== null;
  }

  #pass(onEnd: () => void): void {
    const { server, wanted } = this;
    if (server.process.isFrozen) {
      this.#proxy.process.after(COMMAND_TIMEOUT_MS, () => {
        if (server.process.isFrozen) this.onDown();
        onEnd();
      });
      return;
    }
    const observed = roleOf(server);
    const act = (): void => {
      this.#see(observed);
      this.#act(onEnd);
    };
    const isGuarded = wanted.role === 'master' && wanted.clusterName !== null;
    if (observed.kind === 'unreachable' || !isGuarded) act();
    else this.#guard.look(wanted, observed, act);
  }

  #act(onEnd: () => void): void {
    const { server, wanted } = this;
    const action = nextAction(wanted, this.#observed);
    const [master] = wanted.peers;
    if (action.kind === 'promote') {
      if (this.#proxy.mayPromote(this)) {
        this.#proxy.tell(() => `${server.address} becomes a master: ${server.values.join(' ')}`);
        server.promote();
        this.#see(roleOf(server));
      }
    } else if (action.kind === 'follow' && master !== undefined) {
      const follow = (): void => {
        if (this.wanted === wanted && server.process.isActive) {
          this.#proxy.tell(() => `${server.address} is to follow ${master.nodeAddress}`);
          server.follow(master.nodeAddress);
          this.#see(roleOf(server));
        }
        onEnd();
      };
      this.#whenSucceeded(master.nodeAddress, onEnd, () => this.#logIn(true, follow));
      return;
    } else if (wanted.role === 'replica' && server.link === 'connect' && !server.isMaster) {
      this.#logIn(false, onEnd);
      return;
    }
    onEnd();
  }

  /** A master follows its successor once that is a master, by the word of its proxy. */
  #whenSucceeded(successor: NodeAddress, onNotYet: () => void, onReady: () => void): void {
    if (!this.#proxy.lease.isArmed || this.#observed.kind !== 'master') return onReady();
    this.#askPartner((reply) => {
      if (reply !== null && isMasterBy(reply, successor)) onReady();
      else onNotYet();
    });
  }

  /** A replica that takes over has lost its connection before it had everything. */
  logInAt(master: ReplPeer | null): void {
    this.#askForLogin(master, false, () => undefined);
  }

  #logIn(isNew: boolean, onEnd: () => void): void {
    this.#askForLogin(this.wanted.peers[0] ?? null, isNew, onEnd);
  }

  /** UMCTL REPLUSER, and the login that follows from it. */
  #askForLogin(master: ReplPeer | null, isNew: boolean, onEnd: () => void): void {
    const { server } = this;
    const partner = master === null ? undefined : this.#proxy.peerAt(master.proxyAddress);
    const later = (): void => {
      if (isNew) server.login = NOBODY;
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
    const [peer] = this.wanted.peers;
    const partner = peer === undefined ? undefined : this.#proxy.peerAt(peer.proxyAddress);
    if (partner === undefined) return onReply(null);
    this.#proxy.ask(
      partner,
      () => partner.infoRepl(),
      onReply,
      () => onReply(null),
    );
  }

  /** Asks the master's proxy, again and again, how complete the copy is. */
  #watchCopy(): void {
    const askedAt = this.#proxy.process.monotonicMs();
    const { wanted } = this;
    const [peer] = wanted.peers;
    const again = (): void => {
      this.#proxy.process.after(CHECK_MS, () => this.#watchCopy());
    };
    if (wanted.role === 'master' || peer === undefined) return again();
    this.#askPartner((reply) => {
      if (reply !== null && this.wanted === wanted) {
        const word = copyReportOf(reply, peer.nodeAddress, wanted.nodeAddress);
        this.#record = recordWord(this.#record, word, askedAt);
      }
      again();
    });
  }

  #see(observed: ObservedRole): void {
    this.#observed = observed;
    const { process } = this.#proxy;
    // To everybody else a master without its data is as one that died with them, before the present process was started.
    const seen: ObservedRole = this.#isLost ? { kind: 'unreachable', reason: 'lost' } : observed;
    const uptimeMs = this.#isLost ? process.machine.queue.now - this.server.startedAt : 0;
    this.#record = recordLook(this.#record, this.wanted, seen, process.monotonicMs() - uptimeMs);
  }

  #schedule(): void {
    this.#cancelTimer();
    if (this.#proxy.process.life !== this.#life) return;
    let delayMs = CHECK_MS;
    if (!this.#isLost && healthOf(this.wanted, this.#observed) === 'ok') {
      this.#retryMs = RETRY_MS;
    } else {
      delayMs = Math.min(this.#retryMs, CHECK_MS);
      this.#retryMs = Math.min(this.#retryMs * 2, CHECK_MS);
    }
    this.#cancelTimer = this.#proxy.process.after(delayMs, () => this.look());
  }
}

/** The reply to ROLE. */
function roleOf(server: RedisServer): ObservedRole {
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

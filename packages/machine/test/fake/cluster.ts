// One real broker, which answers for every control machine, and proxies and Redis servers that follow it at once.
// No coordinator detects failures, so a machine that is down keeps its roles.
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { createBroker, type Broker } from '@undermoon/broker-core';
import { proxyView, type BackendStatus } from '@undermoon/broker-core/core';
import { encodeProxyReport, getAddressHost, getAddressPort } from '@undermoon/cluster-meta';
import { getReplicaState, getSyncState, isShardMaster } from '@undermoon/cluster-meta';
import type { Epoch, NodeAddress, NodeMeta, ProxyMeta, SyncRequest } from '@undermoon/cluster-meta';
import { parseServerUsage, type ServerReport } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlResult } from '@undermoon/resp/node';
import { getOrCreate, type Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { createReport, RUN_ID } from '@undermoon/testkit/reports';
import { Agent } from 'undici';

import { PORTS, SERVERS_MAX } from '../../src/layout.ts';
import { toLinkError, type LinkError, type LinkTarget } from '@undermoon/cluster-meta';
import type { FakeEtcd } from './etcd.ts';
import type { FakeMachine } from './machine.ts';
import type { Scheduler } from './scheduler.ts';

/** Stands for any token in a machine's token file. */
const TOKEN = 'b'.repeat(32);
const FULL_SYNC_MS = 10_000;
/** The broker's reconcile loop sets no longer timers. */
const RECONCILE_MS_MAX = 1000;

export class FakeCluster {
  readonly broker: Broker;
  readonly dispatcher: Agent;
  /** The brokers of this version pass for an earlier release than the library's. */
  earlierVersion: string | null = null;
  /** The number of keys in the Redis servers of a machine. Default: 0. */
  readonly keyCounts = new Map<string, number>();
  /** The connections that a firewall drops, as `source host:port`. */
  readonly dropped = new Set<string>();
  /** The addresses at which a joining machine listens. */
  readonly placeholders = new Set<string>();
  /** The memory that each server uses. */
  usedBytes = 2 ** 20;
  /** Until then, the servers are rewriting their AOFs. */
  rewritesUntilMs = 0;
  /** Until then, their AOFs are disabled. */
  lacksAofUntilMs = 0;
  /** Until then, a master that has lost its replicas keeps them as lagging. */
  lagsUntilMs = 0;
  /** For this many more checks of a drained proxy, its replicas still run as masters. */
  demotingChecks = 0;
  readonly #keys = new Map<string, string>();
  /** The broker's short timers, which fire in `advance`. */
  readonly #timers = new Set<() => void>();
  #advancedAt = -1;
  readonly #machines: ReadonlyMap<string, FakeMachine>;
  readonly #etcd: FakeEtcd;
  readonly #scheduler: Scheduler;
  /** When each server has the data of its shard. */
  readonly #syncedAt = new Map<string, number>();
  #advancing: Promise<unknown> | null = null;

  /** @param beforeRequest Gets a description if the request changes something. It throws to fail the request. */
  constructor(
    machines: ReadonlyMap<string, FakeMachine>,
    etcd: FakeEtcd,
    scheduler: Scheduler,
    beforeRequest: (change?: string) => void,
  ) {
    this.#machines = machines;
    this.#etcd = etcd;
    this.#scheduler = scheduler;
    const roles = { epoch: 0 as Epoch, cluster: null, moves: [], servers: [], config: null };
    const clock: Clock = {
      now: () => systemClock.now(),
      monotonicMs: () => systemClock.monotonicMs(),
      after: (delayMs, callback) => {
        if (delayMs > RECONCILE_MS_MAX) return systemClock.after(delayMs, callback);
        this.#timers.add(callback);
        return () => void this.#timers.delete(callback);
      },
    };
    this.broker = createBroker({
      token: TOKEN,
      clock,
      proxyGateway: {
        fetchEpoch: async (proxy) => (this.#isUp(proxy) ? this.broker.state().globalEpoch : null),
        fetchStatus: async (proxy) => this.#getStatus(proxy),
        checkLinks: async (proxy, targets) => this.#checkLinks(proxy, targets),
        checkAcks: () => Promise.resolve(null),
        lacksPrefixes: () => Promise.resolve(false),
        checkSetting: () => Promise.resolve(null),
        fetchIndexes: () => Promise.resolve(null),
        fetchRunIds: async () => [],
        fetchExistingData: async () => [],
        fetchRoles: async (proxy) => (this.#isUp(proxy) ? roles : null),
      },
    });
    const server = createServer((request, response) => {
      void this.#handle(request, response, beforeRequest);
    });
    this.dispatcher = new Agent({
      connect: (_target, callback) => {
        const [near, far] = duplexPair();
        near.once('close', () => far.destroy());
        far.once('close', () => near.push(null));
        server.emit('connection', Object.assign(far, { setTimeout: () => far }));
        queueMicrotask(() => callback(null, near as Socket));
      },
    });
  }

  /** The addresses of the machines whose proxies are registered. */
  get registered(): string[] {
    return [...this.broker.state().proxies.values()].map((each) => each.host).toSorted();
  }

  /** Lists the servers that a machine has in a cluster. */
  listNodes(address: string): readonly NodeMeta[] {
    const view = this.#getView(address);
    return view?.clusterName ? view.nodes : [];
  }

  /** The number of shards, and of the servers in each. */
  get shape(): string {
    const { shards = [] } = this.broker.state().clusters.get('demo') ?? {};
    return `${shards.length}x${[...new Set(shards.map(({ servers }) => servers.length))].join()}`;
  }

  /** Handles a client's `SET` or `GETDEL`. */
  callProxy(address: string, [name, key = '', value = '']: readonly string[]): string | null {
    if (this.listNodes(address).length === 0) throw new Error('CLUSTERDOWN');
    if (name === 'SET') this.#keys.set(key, value);
    return this.#keys.get(key) ?? null;
  }

  /** Returns why a machine cannot connect to an address, or `null`. */
  tryConnect(source: string, address: string): string | null {
    if (this.dropped.has(`${source} ${address}`)) return 'connect ETIMEDOUT';
    const port = getAddressPort(address);
    const services = {
      [PORTS.broker]: 'broker',
      [PORTS.etcd]: 'etcd',
      [PORTS.etcdPeer]: 'etcd',
      [PORTS.coordinatorMetrics]: 'coordinator',
    };
    const name = isRedisPort(port)
      ? `redis@${port}`
      : ((services as Record<number, string>)[port] ?? 'proxy');
    const isRunning = this.#machines.get(getAddressHost(address))?.services.has(name) === true;
    return isRunning || this.placeholders.has(address) ? null : 'connect ECONNREFUSED';
  }

  #checkLinks(proxy: NodeAddress, targets: readonly LinkTarget[]) {
    const source = getAddressHost(proxy);
    const check = (address: string): LinkError | null => {
      const closed = this.placeholders.has(address) ? 'closed during the TLS handshake' : null;
      const message = this.tryConnect(source, address) ?? closed;
      return message === null ? null : toLinkError({ code: '', message });
    };
    const error = check(proxy);
    if (error !== null) return { error };
    const results = targets.map((target) => ({ ...target, error: check(target.address) }));
    const times = { time: 0, durationMs: 0, clockOffsetMs: 0 };
    return { error, check: { ...times, standaloneAddress: null, results } };
  }

  /** Replies in place of the proxy or Redis server at `address`. */
  reply(address: NodeAddress, args: readonly unknown[]): ControlResult {
    const host = getAddressHost(address);
    const port = getAddressPort(address);
    const isRedis = isRedisPort(port);
    const service = this.#machines.get(host)?.services.get(isRedis ? `redis@${port}` : 'proxy');
    if (!service) return { ok: false, code: 'CONNECT_REFUSED', message: 'connect ECONNREFUSED' };
    const view = this.#getView(host);
    const command = args.join(' ');
    if (command === 'UMCTL REPORT' && view !== null) {
      const { clusterName: cluster, nodes } = view;
      const desiredEpoch = this.broker.state().globalEpoch;
      const version = /\/opt\/undermoon\/([\d.]+)/.exec(service.unit)![1]!;
      const report = createReport({ cluster, desiredEpoch, nodes }, { version });
      const servers = report.servers.map((server) => this.#checkServer(server));
      return toBulk(encodeProxyReport({ ...report, servers }));
    }
    if (args[0] !== 'INFO')
      return { ok: false, code: 'ERROR_REPLY', message: 'ERR Invalid sub command' };
    const node = view?.nodes.find((each) => each.address === address);
    const master = node?.role === 'replica' ? node.peers[0]!.nodeAddress : null;
    const fields = {
      run_id: isRedis ? RUN_ID : service.runId,
      role: master === null ? 'master' : 'slave',
      master_host: master && getAddressHost(master),
      master_port: master && getAddressPort(master),
      master_link_status: master && this.#isUp(master) ? 'up' : 'down',
      used_memory: this.usedBytes,
      maxmemory: view?.clusterConfig?.redis?.['maxmemory'],
      db0: `keys=${this.keyCounts.get(host) ?? 0}`,
    };
    const lines = Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`);
    return toBulk(lines.join(''));
  }

  /** Updates a server's entry in a report, as its proxy would. */
  #checkServer(server: ServerReport): ServerReport {
    const reply = this.reply(server.address, ['INFO']);
    if (!reply.ok)
      return {
        ...server,
        observedRole: 'unreachable',
        state: 'unreachable',
        downForMs: 1000,
        usage: null,
      };
    const info = parseInfo(getReplyText(reply.value)!);
    const { usedBytes, maxBytes, keyCount } = parseServerUsage(info, null);
    const link = info.get('master_link_status') === 'up' ? 'connected' : 'none';
    return { ...server, link, usage: { ...server.usage!, usedBytes, maxBytes, keyCount } };
  }

  /** Lets the masters report their replicas, the migrations finish and the broker take its next steps. */
  async advance(): Promise<void> {
    this.#advancing ??= this.#advance().finally(() => (this.#advancing = null));
    await this.#advancing;
  }

  async close(): Promise<void> {
    await this.dispatcher.destroy();
    await this.broker.destroy();
  }

  async #handle(
    request: IncomingMessage,
    response: ServerResponse,
    beforeRequest: (change?: string) => void,
  ): Promise<void> {
    const { method, url, headers } = request;
    try {
      beforeRequest(
        method === 'GET' || /dry_run|links\/check/.test(url ?? '')
          ? undefined
          : `${method} ${url?.replace(/join-\w+/, 'join')}`,
      );
    } catch {
      // No caller retries this status.
      return void response.writeHead(403).end();
    }
    const host = getAddressHost(headers.host!);
    const service = this.#machines.get(host)?.services.get('broker');
    if (!service || !this.#etcd.isAvailable(host)) return void request.socket.destroy();
    if (url === '/api/v3/release' && service.unit.includes(`/${this.earlierVersion}-`))
      return void response.writeHead(404).end();
    if (service.trusts.brokerToken!.accepts.includes(headers.authorization?.slice(7) ?? ''))
      headers.authorization = `Bearer ${TOKEN}`;
    await this.advance();
    this.broker.handler(request, response);
  }

  async #advance(): Promise<void> {
    const { client } = this.broker;
    // A migration lasts until time has passed.
    if (
      this.#advancedAt !== this.#scheduler.nowMs &&
      this.broker.state().clusters.get('demo')?.migrations[0]
    ) {
      for (const { task } of (await client.migrations('demo')).migrations)
        await client.commitMigration(task);
    }
    this.#advancedAt = this.#scheduler.nowMs;
    for (let state = null, round = 0; state !== this.broker.state(); round++) {
      assert.ok(round < 100, 'the broker does not settle');
      state = this.broker.state();
      const requests = this.registered
        .flatMap((address) => this.listNodes(address))
        .flatMap((node) => (isShardMaster(node) ? this.#createSyncRequest(node) : []));
      if (requests.length > 0) await client.syncShards(requests);
      const timers = [...this.#timers];
      this.#timers.clear();
      for (const callback of timers) callback();
      if (timers.length > 0) await setImmediate();
    }
  }

  #createSyncRequest({
    address: master,
    proxyAddress,
    peers,
    shard,
    sync,
  }: NodeMeta): SyncRequest[] {
    const { nowMs } = this.#scheduler;
    const state = getSyncState(sync);
    const isSynced = (node: NodeAddress): boolean =>
      nowMs >= getOrCreate(this.#syncedAt, `${shard} ${node}`, () => nowMs + FULL_SYNC_MS);
    this.#syncedAt.set(`${shard} ${master}`, 0);
    const inSync = peers
      .filter(({ nodeAddress }) => this.#isUp(nodeAddress) && isSynced(nodeAddress))
      .map(({ nodeAddress }) => ({ node: nodeAddress, runId: RUN_ID }));
    const isRecorded =
      state !== 'untracked' &&
      state !== 'promoting' &&
      sync?.inSync.length === inSync.length &&
      inSync.every(({ node }) => getReplicaState(sync, node) === 'in-sync');
    if (isRecorded || !this.#isUp(master)) return [];
    const version = sync?.version ?? (0 as Epoch);
    const id = `${getAddressPort(master)}-${version}`;
    const request = { id, proxy: proxyAddress, master, version, masterRunId: RUN_ID };
    if (inSync.length > 0 || nowMs >= this.lagsUntilMs)
      return [{ ...request, inSync, brokerLeaseMs: 0 }];
    return state === 'lagging' ? [] : [{ ...request, inSync: sync!.inSync, brokerLeaseMs: 3000 }];
  }

  #getStatus(proxy: NodeAddress): BackendStatus[] | null {
    if (!this.#isUp(proxy)) return null;
    const isDemoting = this.demotingChecks > 0 && this.broker.state().proxies.get(proxy)?.isDrained;
    if (isDemoting) this.demotingChecks--;
    return this.listNodes(getAddressHost(proxy)).map(({ address, role, peers }) => ({
      node: address,
      master: role === 'replica' ? peers[0]!.nodeAddress : null,
      isManaged: true,
      ...(isDemoting && { mayBeMaster: true }),
      isUp: this.#isUp(address),
      runId: RUN_ID,
      hasSynced: true,
      isLinked: role === 'replica' && this.#isUp(peers[0]!.nodeAddress),
      keyCount: 0,
    }));
  }

  #getView(address: string): ProxyMeta | null {
    return proxyView(this.broker.state(), `${address}:${PORTS.proxy}` as NodeAddress, 0);
  }

  #isUp(address: NodeAddress): boolean {
    const port = getAddressPort(address);
    const name = isRedisPort(port) ? `redis@${port}` : 'proxy';
    return this.#machines.get(getAddressHost(address))?.services.has(name) === true;
  }
}

function isRedisPort(port: number): boolean {
  return port >= PORTS.firstRedis && port < PORTS.firstRedis + SERVERS_MAX;
}

function toBulk(text: string): ControlResult {
  return { ok: true, value: { type: 'bulk', value: Buffer.from(text) } };
}

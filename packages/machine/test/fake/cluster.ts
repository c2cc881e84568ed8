// One real broker, which answers for every control machine, and proxies and Redis servers that follow it at once.
// No coordinator detects failures, so a machine that is down keeps its roles.
import { Buffer } from 'node:buffer';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import { createBroker, proxyView, type BackendStatus, type Broker } from '@undermoon/broker-core';
import {
  encodeProxyReport,
  getAddressHost,
  getAddressPort,
  getSyncState,
} from '@undermoon/cluster-meta';
import type { Epoch, NodeAddress, NodeMeta, ProxyMeta, SyncRequest } from '@undermoon/cluster-meta';
import type { ControlResult } from '@undermoon/resp/node';
import { getOrCreate } from '@undermoon/runtime';
import { createReport, RUN_ID } from '@undermoon/testkit/reports';
import { Agent } from 'undici';

import { PORTS, REDIS_PORTS } from '../../src/layout.ts';
import type { FakeEtcd } from './etcd.ts';
import type { FakeMachine } from './machine.ts';
import type { Scheduler } from './scheduler.ts';

/** Stands for any token in a machine's token file. */
const TOKEN = 'b'.repeat(32);
const FULL_SYNC_MS = 10_000;

export class FakeCluster {
  readonly broker: Broker;
  readonly dispatcher: Agent;
  /** The number of keys in the Redis servers of a machine. Default: 0. */
  readonly keyCounts = new Map<string, number>();
  readonly #machines: ReadonlyMap<string, FakeMachine>;
  readonly #etcd: FakeEtcd;
  readonly #scheduler: Scheduler;
  /** When each pair of servers has finished its first sync. */
  readonly #syncedAt = new Map<string, number>();
  #syncing: Promise<unknown> | null = null;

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
    this.broker = createBroker({
      token: TOKEN,
      proxyGateway: {
        fetchStatus: async (proxy) => this.#getStatus(proxy),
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

  /** Replies in place of the proxy or Redis server at `address`. */
  reply(address: NodeAddress, args: readonly unknown[]): ControlResult {
    const host = getAddressHost(address);
    const port = getAddressPort(address);
    const isRedis = REDIS_PORTS.includes(port);
    const service = this.#machines.get(host)?.services.get(isRedis ? `redis@${port}` : 'proxy');
    if (!service) return { ok: false, code: 'CONNECT_REFUSED', message: 'connect ECONNREFUSED' };
    const view = this.#getView(host);
    const command = args.join(' ');
    if (command === 'UMCTL REPORT' && view !== null) {
      const { clusterName: cluster, nodes } = view;
      const desiredEpoch = this.broker.state().globalEpoch;
      const version = /\/opt\/undermoon\/([\d.]+)/.exec(service.unit)![1]!;
      return toBulk(encodeProxyReport(createReport({ cluster, desiredEpoch, nodes }, { version })));
    }
    if (args[0] !== 'INFO')
      return { ok: false, code: 'ERROR_REPLY', message: 'ERR Invalid sub command' };
    const node = view?.nodes.find((each) => each.address === address);
    const master = node?.role === 'replica' ? node.peers[0]!.nodeAddress : null;
    const fields = {
      run_id: service.runId,
      role: master === null ? 'master' : 'slave',
      master_host: master && getAddressHost(master),
      master_port: master && getAddressPort(master),
      master_link_status: master && this.#isUp(master) ? 'up' : 'down',
      maxmemory: view?.clusterConfig?.redis?.['maxmemory'],
      db0: `keys=${this.keyCounts.get(host) ?? 0}`,
    };
    const lines = Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`);
    return toBulk(lines.join(''));
  }

  /** Lets the masters report whether their replicas are in sync. */
  async reportSync(): Promise<void> {
    if (this.#syncing === null) {
      const requests = this.registered
        .flatMap((address) => this.listNodes(address))
        .flatMap((node) => (node.role === 'master' ? this.#createSyncRequest(node) : []));
      if (requests.length === 0) return;
      this.#syncing = this.broker.client.syncShards(requests).finally(() => (this.#syncing = null));
    }
    await this.#syncing;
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
      beforeRequest(method === 'GET' ? undefined : `${method} ${url?.replace(/join-\w+/, 'join')}`);
    } catch {
      // No caller retries this status.
      return void response.writeHead(403).end();
    }
    const host = getAddressHost(headers.host!);
    const service = this.#machines.get(host)?.services.get('broker');
    if (!service || !this.#etcd.isAvailable(host)) return void request.socket.destroy();
    if (service.trusts.brokerToken!.accepts.includes(headers.authorization?.slice(7) ?? ''))
      headers.authorization = `Bearer ${TOKEN}`;
    await this.reportSync();
    this.broker.handler(request, response);
  }

  #createSyncRequest({ address: master, proxyAddress, peers, sync }: NodeMeta): SyncRequest[] {
    const replica = peers[0]!.nodeAddress;
    const { nowMs } = this.#scheduler;
    const [state, version] = [getSyncState(sync), sync?.version ?? (0 as Epoch)];
    const syncedAt = getOrCreate(this.#syncedAt, [master, replica].toSorted().join(), () =>
      state === 'untracked' ? nowMs : nowMs + FULL_SYNC_MS,
    );
    const desired = this.#isUp(replica) && nowMs >= syncedAt ? 'in-sync' : 'out-of-sync';
    if (state === desired || !this.#isUp(master)) return [];
    const inSync = desired === 'in-sync' ? [{ node: replica, runId: RUN_ID }] : [];
    const proposal = { masterRunId: RUN_ID, inSync, brokerLeaseMs: 0 };
    return [
      {
        id: `${getAddressPort(master)}-${version}`,
        proxy: proxyAddress,
        master,
        version,
        ...proposal,
      },
    ];
  }

  #getStatus(proxy: NodeAddress): BackendStatus[] | null {
    if (!this.#isUp(proxy)) return null;
    return this.listNodes(getAddressHost(proxy)).map(({ address, role, peers }) => ({
      node: address,
      master: role === 'replica' ? peers[0]!.nodeAddress : null,
      isManaged: true,
      isUp: this.#isUp(address),
      runId: RUN_ID,
      hasSynced: true,
      isLinked: this.#isUp(peers[0]!.nodeAddress),
      keyCount: 0,
    }));
  }

  #getView(address: string): ProxyMeta | null {
    return proxyView(this.broker.state(), `${address}:${PORTS.proxy}` as NodeAddress, 0);
  }

  #isUp(address: NodeAddress): boolean {
    const port = getAddressPort(address);
    const name = REDIS_PORTS.includes(port) ? `redis@${port}` : 'proxy';
    return this.#machines.get(getAddressHost(address))?.services.has(name) === true;
  }
}

function toBulk(text: string): ControlResult {
  return { ok: true, value: { type: 'bulk', value: Buffer.from(text) } };
}

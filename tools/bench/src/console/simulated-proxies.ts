// Proxies that reply to the console's queries with plausible figures, and have no Redis servers.
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';

import { countTaggedSlots } from '@undermoon/admin';
import {
  encodeKeyReport,
  encodeProxyReport,
  HEAT_BUCKET_COUNT,
  LATENCY_BOUNDS_MS,
  type BackendTraffic,
  type ClusterMeta,
  type NodeMeta,
  type ProxyReport,
  type ServerReport,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import { getReplyText, ValueDecoder } from '@undermoon/resp';
import { SLOT_COUNT } from '@undermoon/slots';

/** The run ID of every simulated Redis server. */
export const RUN_ID: string = '0'.repeat(40);

/** The share of the commands in each latency bucket. */
const LATENCY_SHARES = [0.2, 0.45, 0.25, 0.07, 0.025, 0.005];
const GIB = 1024 ** 3;

/** A listening proxy. It reports its part of the cluster that `getCluster` returns. */
export class SimulatedProxy {
  address = '';
  readonly #index: number;
  readonly #getCluster: () => ClusterMeta | null;
  readonly #server: Server = createServer((socket) => this.#serve(socket));

  constructor(index: number, getCluster: () => ClusterMeta | null) {
    this.#index = index;
    this.#getCluster = getCluster;
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(0, '127.0.0.1').unref(), 'listening');
    this.address = `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #serve(socket: Socket): void {
    const decoder = new ValueDecoder();
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      decoder.push(chunk);
      for (let request = decoder.next(); request !== undefined; request = decoder.next()) {
        const args = request.type === 'array' ? request.items.map(getReplyText) : [];
        socket.write(this.#reply(args.slice(0, 2).join(' '), args[2] !== 'NONAMES'));
      }
    });
  }

  #reply(command: string, hasNames: boolean): string {
    const cluster = this.#getCluster();
    if (command === 'UMCTL LISTCLUSTER') return `*1\r\n+${cluster?.name ?? ''}\r\n`;
    if (command === 'SLOWLOG GET') return '*0\r\n';
    const isKnown = command === 'UMCTL REPORT' || command === 'UMCTL KEYSTATS';
    if (cluster === null || !isKnown) return '-ERR not simulated\r\n';
    const nodes = cluster.nodes.filter(({ proxyAddress }) => proxyAddress === this.address);
    const text =
      command === 'UMCTL REPORT'
        ? encodeProxyReport(this.#createReport(cluster, nodes))
        : this.#encodeKeys(cluster, nodes, hasNames);
    return `$${text.length}\r\n${text}\r\n`;
  }

  #createReport({ name, epoch }: ClusterMeta, nodes: readonly NodeMeta[]): ProxyReport {
    const uptimeMs = performance.now();
    // The integral of a rate that swings around its mean.
    const phase = uptimeMs / 20_000 + this.#index;
    const total = (2000 + 100 * (this.#index % 37)) * (uptimeMs / 1000 + 8 * (1 + Math.sin(phase)));
    const { requestsTotal, latency } = createTraffic(total);
    return {
      bootId: `${this.#index}`.padStart(40, '0'),
      version: '0.1.0',
      uptimeMs,
      cluster: name,
      epoch,
      coveredSlots: SLOT_COUNT,
      coordinatorSeenMs: 100,
      threadCount: 1,
      residentBytes: GIB / 8,
      cpuSeconds: uptimeMs / 10_000,
      openFilesMax: 65_536,
      clientCount: 50,
      clientsMax: 10_000,
      hasPassword: true,
      hasControlPassword: true,
      hasBackendPassword: true,
      tlsMode: 'disabled',
      certificateExpiresAt: null,
      requests: { string: requestsTotal },
      errors: {},
      latency,
      servers: nodes.map((node) => describeServer(node, this.#index, total)),
      migrations: [],
      settingProblems: [],
    };
  }

  #encodeKeys({ name }: ClusterMeta, nodes: readonly NodeMeta[], hasNames: boolean): string {
    const slot = nodes.flatMap(({ slots }) => slots)[0]?.ranges[0]?.[0] ?? 0;
    const rates = (rank: number) => ({
      readsPerSecond: (200 + 10 * (this.#index % 37)) / (rank + 1),
      writesPerSecond: 1,
    });
    const ranks = Array.from({ length: hasNames ? 100 : 0 }, (_, rank) => rank);
    return encodeKeyReport({
      cluster: name,
      isSampling: true,
      readsPerSecond: 3000,
      writesPerSecond: 800,
      slotHeat: [
        [Math.floor((slot * HEAT_BUCKET_COUNT) / SLOT_COUNT), 10 * rates(0).readsPerSecond],
      ],
      users: [{ user: 'default', ...rates(0) }],
      hotKeys: ranks.map((rank) => ({
        key: `user:${this.#index}:${rank}`,
        database: 0,
        slot,
        ...rates(rank),
      })),
      prefixes: [{ prefix: 'user:', database: 0, ...rates(0) }],
      memory: null,
    });
  }
}

function createTraffic(total: number): BackendTraffic {
  const counts = [...LATENCY_BOUNDS_MS, Infinity].map((_, bucket) =>
    Math.round(total * (LATENCY_SHARES[bucket] ?? 0)),
  );
  return {
    requestsTotal: Math.round(total),
    errorsTotal: 0,
    latency: { counts, sumMs: total / 4 },
  };
}

function describeServer(node: NodeMeta, index: number, total: number): ServerReport {
  const isMaster = node.role === 'master';
  return {
    address: node.address,
    role: node.role,
    peer: node.peers[0]?.nodeAddress ?? null,
    slotCount: countTaggedSlots(node.slots),
    observedRole: node.role,
    link: isMaster ? 'none' : 'connected',
    state: 'ok',
    downForMs: 0,
    runId: RUN_ID,
    hasSynced: true,
    mode: isMaster ? 'lease' : 'replica',
    sync: 'in-sync',
    lagMs: isMaster ? 0 : null,
    usage: createUsage(index),
    traffic: createTraffic(isMaster ? total : 0),
  };
}

function createUsage(index: number): ServerUsage {
  const keyCount = 1_000_000 + 10_007 * (index % 97);
  return {
    engine: 'redis',
    version: '8.0.0',
    uptimeSeconds: 86_400,
    keyCount,
    usedBytes: 1021 * keyCount,
    residentBytes: 1200 * keyCount,
    maxBytes: 4 * GIB,
    systemBytes: 16 * GIB,
    evictionPolicy: 'noeviction',
    evictedKeysTotal: 0,
    expiredKeysTotal: 0,
    hitsTotal: 0,
    missesTotal: 0,
    hasAof: true,
    save: '',
    hasSaveError: false,
  };
}

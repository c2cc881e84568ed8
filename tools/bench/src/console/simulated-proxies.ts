// Proxies that reply to the console's queries with plausible figures, and have no Redis servers.
import { createServer, type Server, type Socket } from 'node:net';

import {
  encodeKeyReport,
  encodeProxyReport,
  HEAT_BUCKET_COUNT,
  LATENCY_BOUNDS_MS,
  type BackendTraffic,
  type ClusterMeta,
  type NodeMeta,
  type ProxyReport,
} from '@undermoon/cluster-meta';
import { getReplyText, ValueDecoder } from '@undermoon/resp';
import { listenAsProxy } from '@undermoon/testkit';
import { SLOT_COUNT } from '@undermoon/slots';
import { createReport } from '@undermoon/testkit/reports';

/** The share of the commands in each latency bucket. */
const LATENCY_SHARES = [0.2, 0.45, 0.25, 0.07, 0.025, 0.005];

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
    this.address = await listenAsProxy(this.#server.unref());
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
    const keyCount = 1_000_000 + 10_007 * (this.#index % 97);
    return createReport(
      { cluster: name, desiredEpoch: epoch, nodes },
      {
        uptimeMs,
        clientCount: 50,
        traffic: createTraffic(total),
        usage: { keyCount, usedBytes: 500 * keyCount },
      },
    );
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

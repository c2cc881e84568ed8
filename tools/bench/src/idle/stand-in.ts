import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import {
  encodeHeartbeat,
  encodeLinkCheck,
  encodeProbeReply,
  encodeProxyReport,
  EPOCH_ZERO,
  getAddressPort,
  getControlPort,
  getSyncState,
  HEARTBEAT_WATCH_MS,
  LATENCY_BOUNDS_MS,
  parseLinkTargets,
  parseSetCluster,
  parseSetRepl,
  type NodeAddress,
  type ProxyReport,
  type ReplEntry,
  type SetCluster,
  type SetRepl,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { getReplyText, RespWriter, ValueDecoder } from '@undermoon/resp';
import { SLOT_COUNT } from '@undermoon/slots';

const RUN_ID = 'a'.repeat(40);
const LATENCY = { counts: [0, ...LATENCY_BOUNDS_MS.map(() => 0)], sumMs: 0 };
const USAGE = {
  engine: 'valkey',
  version: '9.0.0',
  uptimeSeconds: 1000,
  keyCount: 0,
  usedBytes: 1e6,
  startupBytes: 1e6,
  residentBytes: 1e7,
  maxBytes: 1e9,
  systemBytes: 1e10,
  evictionPolicy: 'noeviction',
  evictedKeysTotal: 0,
  expiredKeysTotal: 0,
  hitsTotal: 0,
  missesTotal: 0,
  hasAof: false,
  save: '',
  hasSaveError: false,
};

/** Replies to the broker and the coordinators as a healthy, idle proxy does. It has no Redis servers and serves no keys. */
export class StandIn {
  readonly #address: NodeAddress;
  readonly #bootId = randomBytes(16).toString('hex');
  readonly #listeners = [0, 1].map(() => createServer((socket) => this.#serve(socket)));
  readonly #sockets = new Set<Socket>();
  #roles: SetRepl = { epoch: EPOCH_ZERO, force: false, entries: [] };
  #routing: Pick<ProxyReport, 'cluster' | 'epoch'> = { cluster: null, epoch: EPOCH_ZERO };
  #slots: SetCluster['local'] = [];
  #heartbeat: string | null = null;

  constructor(address: NodeAddress) {
    this.#address = address;
  }

  /** True once it has metadata in which the replicas of its masters are in sync. */
  get isSettled(): boolean {
    const { epoch } = this.#roles;
    return epoch > 0 && epoch === this.#routing.epoch && this.#listRequests().length === 0;
  }

  /** Opens the cluster port and the control port. */
  async listen(): Promise<void> {
    const port = getAddressPort(this.#address);
    const host = this.#address.replace(/:\d+$/, '');
    for (const [index, listener] of this.#listeners.entries())
      await once(listener.listen(index === 0 ? port : getControlPort(port), host), 'listening');
  }

  close(): void {
    for (const listener of this.#listeners) listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #serve(socket: Socket): void {
    const decoder = new ValueDecoder();
    this.#sockets.add(socket);
    socket.on('error', () => socket.destroy()).on('close', () => this.#sockets.delete(socket));
    socket.setNoDelay().on('data', (chunk: Buffer) => {
      decoder.push(chunk);
      for (let value = decoder.next(); value?.type === 'array'; value = decoder.next()) {
        const [, name = '', ...args] = value.items.map((item) => getReplyText(item) ?? '');
        if (name === 'WATCH') setTimeout(() => socket.write(':0\r\n'), HEARTBEAT_WATCH_MS).unref();
        else socket.write(this.#reply(name, args, new RespWriter(2)).take());
      }
    });
  }

  #reply(name: string, args: readonly string[], writer: RespWriter): RespWriter {
    switch (name) {
      case 'HEARTBEAT':
        return writer.bulk((this.#heartbeat ??= this.#encodeHeartbeat()));
      case 'GETEPOCH':
        return writer.integer(this.#routing.epoch);
      case 'INFOMGR':
        return writer.array(0);
      case 'REPORT':
        return writer.bulk(this.#encodeReport());
      case 'PROBE': {
        const served = { isPeer: false, readError: null, writeError: null };
        const backends = this.#slots.flatMap(({ slots }) =>
          slots.map(({ ranges }) => ({ slots: ranges, ...served })),
        );
        return writer.bulk(encodeProbeReply({ backends }));
      }
      case 'CHARTS':
        return writer.bulk('');
      case 'CHECKLINKS': {
        const targets = parseLinkTargets(args[0] ?? '');
        if (!targets.ok) return writer.error(targets.message);
        const results = targets.value.map((target) => Object.assign({ error: null }, target));
        const check = { time: Date.now(), durationMs: 0, standaloneAddress: null, results };
        return writer.bulk(encodeLinkCheck(check));
      }
      case 'SETREPL': {
        const roles = parseSetRepl(args);
        if (!roles.ok) return writer.error(roles.message);
        if (roles.value.epoch <= this.#roles.epoch) return writer.error('OLD_EPOCH');
        [this.#roles, this.#heartbeat] = [roles.value, null];
        return writer.simple('OK');
      }
      case 'SETCLUSTER': {
        const routing = parseSetCluster(args);
        if (!routing.ok) return writer.error(routing.message);
        const { clusterName: cluster, epoch } = routing.value;
        if (epoch <= this.#routing.epoch) return writer.error('OLD_EPOCH');
        [this.#routing, this.#heartbeat] = [{ cluster, epoch }, null];
        this.#slots = routing.value.local;
        return writer.simple('OK');
      }
      case 'CHECKACKS':
        return writer.bulk('');
      default:
        return writer.error('Invalid sub command');
    }
  }

  #listRequests(): SyncRequest[] {
    return this.#roles.entries
      .filter((entry) => hasReplicas(entry) && getSyncState(entry.sync) !== 'in-sync')
      .map(({ nodeAddress, peers, sync }) => ({
        id: this.#bootId,
        proxy: this.#address,
        master: nodeAddress,
        version: sync?.version ?? EPOCH_ZERO,
        masterRunId: RUN_ID,
        inSync: peers.map((peer) => ({ node: peer.nodeAddress, runId: RUN_ID })),
        brokerLeaseMs: 0,
      }));
  }

  #encodeHeartbeat(): string {
    return encodeHeartbeat({
      bootId: this.#bootId,
      leaseEpoch: this.#roles.epoch,
      usersEpoch: this.#routing.epoch,
      isTakingOver: false,
      requests: this.#listRequests(),
      servers: this.#roles.entries.map(({ nodeAddress: node }) => ({
        node,
        problem: null,
        downForMs: 0,
        hasSynced: true,
      })),
      clientPorts: [getAddressPort(this.#address)],
    });
  }

  #encodeReport(): string {
    return encodeProxyReport({
      ...this.#routing,
      bootId: this.#bootId,
      version: '0.1.0',
      uptimeMs: Math.round(performance.now()),
      coveredSlots: SLOT_COUNT,
      unavailableSlots: 0,
      peers: [],
      coordinatorSeenMs: 100,
      threadCount: 1,
      residentBytes: 6e7,
      cpuSeconds: 1,
      openFilesMax: 65_536,
      clientCount: 0,
      clientsMax: 10_000,
      hasPassword: false,
      hasControlPassword: false,
      hasBackendPassword: false,
      tlsMode: 'disabled',
      certificateExpiresAt: null,
      requests: {},
      errors: {},
      latency: LATENCY,
      servers: this.#roles.entries.map((entry) => ({
        address: entry.nodeAddress,
        role: entry.role,
        peer: entry.peers[0]?.nodeAddress ?? null,
        shard: entry.shard,
        slotCount: 0,
        slotRanges: [],
        observedRole: entry.role,
        link: entry.role === 'master' ? 'none' : 'connected',
        state: 'ok',
        downForMs: 0,
        runId: RUN_ID,
        hasSynced: true,
        mode: entry.role === 'master' ? 'lease' : 'replica',
        sync: getSyncState(entry.sync),
        lagMs: 0,
        usage: USAGE,
        traffic: { requestsTotal: 0, errorsTotal: 0, latency: LATENCY },
      })),
      migrations: [],
      settingProblems: [],
    });
  }
}

function hasReplicas({ role, peers }: ReplEntry): boolean {
  return role === 'master' && peers.length > 0;
}

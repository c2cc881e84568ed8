import dns from 'node:dns';
import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { addTag } from '../routing/address-tag.ts';
import { isRejected } from '../sockets/is-rejected.ts';
import { Poller } from './poller.ts';
import { parseReplicationState, type ReplicationState } from './read-ranking.ts';
import { createUpstreamClient, fetchIdentity } from './server-identity.ts';
import type { SourceContext } from './topology-source.ts';

const POLL = { intervalMs: 2000, debounceMs: 250 };
/** A load balancer with two servers picks the same one this many times in a row once in a million checks. */
const CONFIRMATIONS = 20;
/** Limits moves on weak evidence, which a load balancer could also produce, to two in this time: there and back. */
const DAMPING_MS = 600_000;

interface Server {
  readonly isMaster: boolean;
  /** Identifies the server process. `undefined` if the server does not allow INFO. */
  readonly runId: string | undefined;
  /** The parsed INFO replication. `null` if INFO is denied, and for a master unless it is compared with a replica. */
  readonly replication: ReplicationState | null;
}

/**
 * Detects that an address leads to another server, through DNS or a virtual IP. It compares the server behind a new
 * connection with the one behind the witness, a connection that is at least as old as those of the data path.
 */
export class AddressFollower {
  /**
   * The address for the routing table. After each move (a switch to another server), it has a new tag: a number that
   * makes it differ as a string, so that the data path opens new connections to the same host and port.
   */
  address: NodeAddress;
  /** The configured address, without a tag. */
  readonly #seed: NodeAddress;
  readonly #context: SourceContext;
  readonly #onMove: () => void;
  readonly #poller: Poller;
  #witness: RedisControlClient;
  /** The new connection of the current check, or `null` between checks. After a move, it becomes the witness. */
  #probe: RedisControlClient | null = null;
  /** The last run ID that the witness reported. */
  #runId: string | undefined;
  /** Increases with each move, and is the tag of `address`. */
  #generation = 1;
  /** The monotonic times of the latest moves that count against `DAMPING_MS`. */
  #dampedAtMs: readonly number[] = [];
  /** False once the witness has reconnected by itself, which it may do once per check. */
  #mayReconnect = true;
  /** False for good once the server has denied INFO. */
  #allowsInfo = true;
  /** True from a report of the data path that its server is a replica, until the next move. */
  #isReportedDemoted = false;

  constructor(context: SourceContext, address: NodeAddress, onMove: () => void) {
    this.address = address;
    this.#seed = address;
    this.#context = context;
    this.#onMove = onMove;
    this.#witness = this.#connect();
    this.#poller = new Poller(context.options.clock, POLL, () => this.#check());
    this.#poller.start();
  }

  /** Checks the address soon. `demoted` is an address at which the data path has found a replica. */
  refresh(demoted?: string): void {
    this.#isReportedDemoted ||= demoted === this.address;
    this.#poller.request();
  }

  stop(): void {
    this.#poller.stop();
    this.#witness.destroy();
    this.#probe?.destroy();
  }

  #connect(): RedisControlClient {
    const client = createUpstreamClient(this.#context, this.#seed, {
      commandTimeoutMs: this.#context.options.backendConnectTimeoutMs,
      // The data path reconnects at once too, possibly just before the address moves.
      onDown: () => {
        if (client !== this.#witness || !this.#mayReconnect) return;
        this.#mayReconnect = false;
        void client.connect();
      },
    });
    void client.connect();
    return client;
  }

  async #check(): Promise<void> {
    this.#mayReconnect = true;
    const found = await this.#identifyNew();
    // While the name does not resolve or the address leads nowhere, the open connections are the best there is.
    const reason = found && (await this.#findReasonToMove(found));
    const probe = this.#probe;
    this.#probe = null;
    if (reason === null || probe === null || this.#poller.isStopped) return probe?.destroy();
    this.#witness.destroy();
    this.#witness = probe;
    this.#runId = found?.runId;
    this.#isReportedDemoted = false;
    this.address = addTag(this.#seed, ++this.#generation);
    const fields = { address: this.#seed, reason };
    this.#context.options.logger.info(fields, 'upstream address leads to another server');
    this.#onMove();
  }

  /**
   * Compares the server behind a new connection (`found`) with the one behind the witness (`held`).
   * @returns The reason for switching to the new server, for the log, or `null` to keep the open connections.
   */
  async #findReasonToMove(found: Server): Promise<string | null> {
    const held = await this.#identify(this.#witness, !found.isMaster);
    if (held === null) return null;
    if (held === 'timeout') {
      // A server that has just become busy does not reply on a new connection either.
      const isSame = found.runId !== undefined && found.runId === this.#runId;
      return isSame || (await this.#identifyNew()) === null ? null : 'unresponsive';
    }
    this.#runId = held.runId;
    const isSame = found.runId !== undefined && found.runId === held.runId;
    if (found.isMaster) {
      if (!held.isMaster) return isSame ? null : 'demoted';
    } else {
      // The address is a reader endpoint, or has moved ahead of a promotion.
      if (isSame || found.replication?.isConnected !== true) return null;
      if (!held.isMaster && held.replication?.isConnected === false) return 'disconnected';
      const isItsMaster =
        held.replication?.replicationIds[0] === found.replication.replicationIds[0];
      // Do not leave a working master for its own replica.
      if (held.isMaster && isItsMaster) return null;
    }
    // What remains is weak evidence: a report from the data path, or just another run ID. See `DAMPING_MS`.
    const isDemoted = this.#isReportedDemoted && found.isMaster;
    const nowMs = this.#context.options.clock.monotonicMs();
    const recent = this.#dampedAtMs.filter((atMs) => nowMs - atMs < DAMPING_MS);
    if (recent.length >= 2) return null;
    const isOther = !isSame && found.runId !== undefined && held.runId !== undefined;
    if (!isDemoted && !(isOther && (await this.#confirmSoleServer(found)))) return null;
    this.#dampedAtMs = [...recent, nowMs];
    return isDemoted ? 'demoted' : 'replaced';
  }

  /** Rules out round-robin DNS and load balancing. */
  async #confirmSoleServer({ runId }: Server): Promise<boolean> {
    const records = await new Promise<readonly dns.LookupAddress[] | null>((resolve) => {
      dns.lookup(getAddressHost(this.#seed), { all: true }, (error, all) =>
        resolve(error ? null : all),
      );
    });
    // The name may have several records. The next check looks it up again.
    if (records === null) return false;
    const countDistinct = (field: keyof dns.LookupAddress): number =>
      new Set(records.map((record) => record[field])).size;
    // One IPv4 and one IPv6 record can be the same server. More than one per family is round-robin DNS.
    if (countDistinct('address') > countDistinct('family')) return false;
    for (let i = 0; i < CONFIRMATIONS; i++) {
      if ((await this.#identifyNew())?.runId !== runId) return false;
    }
    return true;
  }

  /** Replaces `#probe` with a new connection, and identifies its server. Returns `null` on any failure. */
  async #identifyNew(): Promise<Server | null> {
    if (this.#poller.isStopped) return null;
    this.#probe?.destroy();
    this.#probe = this.#connect();
    const server = await this.#identify(this.#probe);
    return server === 'timeout' ? null : server;
  }

  /** Asks a server for its role and run ID. Returns `null` for any failure other than a timeout. */
  async #identify(
    client: RedisControlClient,
    needsReplication = false,
  ): Promise<Server | 'timeout' | null> {
    const identity = await fetchIdentity(client);
    if (!identity.ok) return identity.code === 'COMMAND_TIMEOUT' ? 'timeout' : null;
    const { isMaster } = identity.value;
    let text = '';
    // Servers before Redis 7 take one section per command.
    for (const section of isMaster && !needsReplication ? ['server'] : ['server', 'replication']) {
      // If the server denies or lacks INFO (`isRejected` below), only its role is known.
      if (!this.#allowsInfo) break;
      const reply = await client.request(['INFO', section]);
      if (reply.ok) text += getReplyText(reply.value) ?? '';
      else if (reply.code === 'COMMAND_TIMEOUT') return 'timeout';
      // A server that is busy or has closed the connection still has a run ID, which may be the known one.
      else if (!isRejected(reply)) return null;
      // Each denial would add to the server's ACL LOG.
      else if (reply.message.startsWith('NOPERM')) this.#allowsInfo = false;
    }
    const info = parseInfo(text);
    const replication = info.has('role') ? parseReplicationState(info) : null;
    return { isMaster, runId: info.get('run_id'), replication };
  }
}

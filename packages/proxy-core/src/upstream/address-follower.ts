import dns from 'node:dns';
import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { addTag } from '../routing/address-tag.ts';
import { isRejected } from '../sockets/is-rejected.ts';
import { Poller } from './poller.ts';
import { createUpstreamClient, fetchIdentity } from './server-identity.ts';
import type { SourceContext } from './topology-source.ts';

const POLL = { intervalMs: 2000, debounceMs: 250 };
/** A load balancer with two servers picks the same one this many times in a row once in a million checks. */
const CONFIRMATIONS = 20;
/** Evidence that an address with several servers also produces counts only twice in this time: there and back. */
const DAMPING_MS = 600_000;

interface Server {
  readonly isMaster: boolean;
  /** `undefined` if the server does not allow INFO. */
  readonly runId: string | undefined;
}

/**
 * Detects that an address leads to another server, through DNS or a virtual IP. It compares the server behind a new
 * connection with the one behind the witness, a connection that is at least as old as those of the data path.
 */
export class AddressFollower {
  /** The address for the routing table. Each move gives it a new tag. */
  address: NodeAddress;
  readonly #seed: NodeAddress;
  readonly #context: SourceContext;
  readonly #onMove: () => void;
  readonly #poller: Poller;
  #witness: RedisControlClient;
  #probe: RedisControlClient | null = null;
  /** The last run ID that the witness reported. */
  #runId: string | undefined;
  #generation = 1;
  #dampedAtMs: readonly number[] = [];
  #mayReconnect = true;
  #allowsInfo = true;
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

  /** See `TopologySource.refresh`. */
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

  async #findReasonToMove(found: Server): Promise<string | null> {
    const held = await this.#identify(this.#witness);
    if (held === null) return null;
    if (held === 'timeout') {
      // A server that has just become busy does not reply on a new connection either.
      const isSame = found.runId !== undefined && found.runId === this.#runId;
      return isSame || (await this.#identifyNew()) === null ? null : 'unresponsive';
    }
    this.#runId = held.runId;
    if (!found.isMaster) return null;
    const isSame = found.runId !== undefined && found.runId === held.runId;
    if (!held.isMaster) return isSame ? null : 'demoted';
    const nowMs = this.#context.options.clock.monotonicMs();
    const recent = this.#dampedAtMs.filter((atMs) => nowMs - atMs < DAMPING_MS);
    if (recent.length >= 2) return null;
    const isOther = !isSame && found.runId !== undefined && held.runId !== undefined;
    if (!this.#isReportedDemoted && !(isOther && (await this.#leadsOnlyTo(found)))) return null;
    this.#dampedAtMs = [...recent, nowMs];
    return this.#isReportedDemoted ? 'demoted' : 'replaced';
  }

  /** Rules out round-robin DNS and load balancing. */
  async #leadsOnlyTo({ runId }: Server): Promise<boolean> {
    const records = await new Promise<readonly dns.LookupAddress[] | null>((resolve) => {
      dns.lookup(getAddressHost(this.#seed), { all: true }, (error, all) =>
        resolve(error ? null : all),
      );
    });
    // The name may have several records. The next check looks it up again.
    if (records === null) return false;
    const countDistinct = (field: keyof dns.LookupAddress): number =>
      new Set(records.map((record) => record[field])).size;
    if (countDistinct('address') > countDistinct('family')) return false;
    for (let i = 0; i < CONFIRMATIONS; i++) {
      if ((await this.#identifyNew())?.runId !== runId) return false;
    }
    return true;
  }

  async #identifyNew(): Promise<Server | null> {
    if (this.#poller.isStopped) return null;
    this.#probe?.destroy();
    this.#probe = this.#connect();
    const server = await this.#identify(this.#probe);
    return server === 'timeout' ? null : server;
  }

  async #identify(client: RedisControlClient): Promise<Server | 'timeout' | null> {
    const identity = await fetchIdentity(client);
    if (!identity.ok) return identity.code === 'COMMAND_TIMEOUT' ? 'timeout' : null;
    const info = this.#allowsInfo ? await client.request(['INFO', 'server']) : null;
    if (info?.ok === false && info.code === 'COMMAND_TIMEOUT') return 'timeout';
    // A server that is busy or has closed the connection still has a run ID, which may be the known one.
    if (info?.ok === false && !isRejected(info)) return null;
    // Each denial would add to the server's ACL LOG.
    if (info?.ok === false && info.message.startsWith('NOPERM')) this.#allowsInfo = false;
    const text = info?.ok === true ? getReplyText(info.value) : null;
    return { isMaster: identity.value.isMaster, runId: parseInfo(text ?? '').get('run_id') };
  }
}

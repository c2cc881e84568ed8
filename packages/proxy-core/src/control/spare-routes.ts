// A spare serves the cluster that coordinators suggest like a member without slots. It gets no metadata for that
// cluster, so it copies the routes and users of a member.
import {
  encodeSetCluster,
  type Epoch,
  EPOCH_ZERO,
  parseEpoch,
  parseSetCluster,
  type SetCluster,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { buildRoutingTable, type RoutingTable } from '../routing/routing-table.ts';
import { decodeArg, writeError } from './command-args.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import type { FormerCluster } from './former-cluster.ts';
import type { UserChanges } from './user-changes.ts';

const POLL_INTERVAL_MS = 250;

/** The parts of a routing table that a spare takes from the cluster. */
type Routes = Pick<RoutingTable, 'clusterName' | 'slots' | 'peers' | 'config'>;

/**
 * Handles UMCTL GETCLUSTER: replies with the arguments of a SETCLUSTER for a member without slots, or with null unless
 * this proxy's metadata is newer than the given epoch.
 */
export function writeClusterForSpare(state: ControlState, { args, writer }: ControlCall): void {
  const known = parseEpoch(decodeArg(args, 2) ?? '');
  if (known === null)
    return writeError(writer, 'ERR syntax error, expected UMCTL GETCLUSTER <epoch>');
  const { meta } = state.metadata;
  // Local users come from no broker, so a spare could not enforce what the other members do.
  if (meta === null || meta.epoch <= known || state.users.info.cluster === null) {
    writer.null();
    return;
  }
  const own = {
    address: state.options.announceAddress,
    slots: meta.local.flatMap(({ slots }) => slots),
  };
  const { epoch, clusterName, config } = meta;
  const peers = [own, ...meta.peers];
  const command = { epoch, clusterName, config, peers, users: state.users.stored };
  const rest = { force: false, local: [], replicas: null, configWarning: null };
  const encoded = encodeSetCluster({ ...command, ...rest }, { compress: false });
  writer.array(encoded.length);
  for (const arg of encoded) writer.bulk(arg);
}

interface SpareRoutesOptions {
  readonly clock: Clock;
  readonly former: FormerCluster;
  readonly getUsers: () => UserChanges;
  readonly onChange: () => void;
}

/** Keeps the copy up to date, and drops it as soon as no member of the suggested cluster is known to respond. */
export class SpareRoutes {
  /** `null` while this proxy serves no cluster as a spare. */
  routes: Routes | null = null;
  readonly #options: SpareRoutesOptions;
  #epoch: Epoch = EPOCH_ZERO;
  /** Identifies the polling loop, or `null` if there is none. */
  #run: object | null = null;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(options: SpareRoutesOptions) {
    this.#options = options;
  }

  /** Starts or stops following the cluster. Call it whenever `FormerCluster.suggested` may have changed. */
  reconcile(): void {
    const { former, getUsers, onChange } = this.#options;
    const { routes } = this;
    if (former.suggested === null || (routes !== null && routes.clusterName !== former.suggested)) {
      this.stop();
      if (routes !== null) {
        onChange();
        getUsers().borrow(null);
      }
    }
    if (former.suggested !== null && this.#run === null) void this.#poll((this.#run = {}));
  }

  stop(): void {
    this.routes = null;
    this.#epoch = EPOCH_ZERO;
    this.#run = null;
    this.#cancelTimer();
  }

  async #poll(run: object): Promise<void> {
    const { clock, former, getUsers, onChange } = this.#options;
    const meta = await this.#fetch();
    if (this.#run !== run) return;
    if (meta !== null && meta.clusterName === former.suggested) {
      // Users go first, so that no event loop serves the cluster without them.
      getUsers().borrow(meta);
      const { clusterName, slots, peers, config } = buildRoutingTable(meta);
      this.routes = { clusterName, slots, peers, config };
      this.#epoch = meta.epoch;
      onChange();
    }
    this.#cancelTimer = clock.after(POLL_INTERVAL_MS, () => void this.#poll(run));
  }

  async #fetch(): Promise<SetCluster | null> {
    const reply = await this.#options.former.query(['UMCTL', 'GETCLUSTER', `${this.#epoch}`]);
    if (reply?.type !== 'array') return null;
    const parsed = parseSetCluster(reply.items.map((item) => getReplyText(item) ?? ''));
    return parsed.ok ? parsed.value : null;
  }
}

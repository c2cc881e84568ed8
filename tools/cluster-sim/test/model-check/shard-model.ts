// An abstract model of the failover protocol (docs/decisions/0020-failover.md), small enough to check exhaustively:
// one shard with `durability = replicated`.
//
// Requests and metadata may be lost, delayed, reordered and duplicated. The broker may promote at any time, on a stale
// status. Time is abstract: a lease expires at the master no later than at its grantor. The wait for the replica is
// one step, and a master that restarted empty never serves again until it has been a replica.

/** Limits on the steps that would otherwise make the state space infinite. */
export interface Bounds {
  /** Changes of the broker's record, including promotions. */
  readonly versions: number;
  readonly promotions: number;
  readonly proxyRestarts: number;
  readonly redisRestarts: number;
}

/** Rules that can be switched off, to show that each is necessary. */
export const SAFEGUARDS = [
  'wait for the lease',
  'wait after a restart',
  'acknowledge alone only when solo',
  'match the request ID',
  'leave solo mode before mark-in-sync',
  'check the run ID',
  'check the boot ID',
  'drop the lease after a reversal',
] as const;

export type Safeguard = (typeof SAFEGUARDS)[number];

type Side = 0 | 1;

interface ShardRecord {
  readonly version: number;
  readonly master: Side;
  readonly state: 'in-sync' | 'promoting' | 'out-of-sync';
  readonly requestId: string;
  readonly runIds: readonly [number, number] | null;
}

interface Request {
  readonly id: string;
  readonly side: Side;
  readonly version: number;
  /** `null` for a mark-out-of-sync request. */
  readonly runIds: readonly [number, number] | null;
}

/** A proxy and its Redis server. */
interface Host {
  /** The metadata that the proxy has. */
  record: ShardRecord | null;
  /** The oldest version that it can still be sent. */
  versionMin: number;
  bootId: number;
  soloRequestId: string;
  isSolo: boolean;
  hasLease: boolean;
  isGrantInFlight: boolean;
  mayHaveGranted: boolean;
  yieldedAt: number;
  runId: number;
  isFollowing: boolean;
  isTrusted: boolean;
  lacksWrites: boolean;
}

export interface State {
  record: ShardRecord;
  /** Earlier records, which coordinators may have cached. */
  staleRecords: readonly ShardRecord[];
  requests: readonly Request[];
  promotions: number;
  readonly hosts: readonly [Host, Host];
}

type Transition = readonly [name: string, change: (next: State, self: Host, peer: Host) => void];

const SIDES = [0, 1] as const;
const NO_LEASE = { isSolo: false, hasLease: false, isGrantInFlight: false, soloRequestId: '' };

export function createInitialState(): State {
  const record = {
    version: 0,
    master: 0,
    state: 'in-sync',
    requestId: '',
    runIds: [0, 0],
  } as const;
  const createHost = (isFollowing: boolean): Host => ({
    record,
    versionMin: 1,
    bootId: 0,
    ...NO_LEASE,
    mayHaveGranted: false,
    yieldedAt: 0,
    runId: 0,
    isFollowing,
    isTrusted: true,
    lacksWrites: false,
  });
  const hosts = [createHost(false), createHost(true)] as const;
  return { record, staleRecords: [], requests: [], promotions: 0, hosts };
}

/** Returns the invariant that a state violates, or `null`. */
export function findViolation(state: State, without: Safeguard | null): string | null {
  const serving = SIDES.filter((side) => isServing(state.hosts[side], side, without));
  if (serving.length > 1) return 'split brain';
  return serving.some((side) => state.hosts[side].lacksWrites) ? 'acknowledged write lost' : null;
}

/** Yields every state that can follow, with the name of the step. */
export function* listSuccessors(
  state: State,
  bounds: Bounds,
  without: Safeguard | null,
): Iterable<readonly [string, State]> {
  for (const side of SIDES) {
    const transitions = [
      ...listMasterSteps(state, side, without),
      ...listHostSteps(state, side, without),
      ...listBrokerSteps(state, side, bounds),
      ...listRestarts(state, side, bounds, without),
    ];
    for (const [name, change] of transitions) {
      const next: State = { ...state, hosts: [{ ...state.hosts[0] }, { ...state.hosts[1] }] };
      change(next, next.hosts[side], next.hosts[getOther(side)]);
      // Messages that can have no effect any more are dropped, which keeps the state space small.
      const versionMin = Math.min(...next.hosts.map((host) => host.versionMin));
      if (without !== 'check the boot ID')
        next.staleRecords = next.staleRecords.filter(({ version }) => version >= versionMin);
      next.requests = next.requests.filter(({ version }) => version === next.record.version);
      yield [`${side === 0 ? 'A' : 'B'} ${name}`, next];
    }
  }
}

function* listMasterSteps(
  state: State,
  side: Side,
  without: Safeguard | null,
): Iterable<Transition> {
  const [host, other] = [state.hosts[side], state.hosts[getOther(side)]];
  if (host.record === null || !isReady(host, side, without)) return;
  const { version } = host.record;
  const send = (next: State, request: Request): void => {
    const others = next.requests.filter(({ id }) => id !== request.id);
    next.requests = [...others, request].toSorted((left, right) => (left.id < right.id ? -1 : 1));
  };
  if (other.record?.master === side && other.isFollowing) {
    yield [
      'is granted a lease',
      (_, self, peer) => void (self.isGrantInFlight = peer.mayHaveGranted = true),
    ];
  }
  if (host.isGrantInFlight) {
    yield [
      'receives the lease',
      (_, self) => Object.assign(self, { hasLease: true, isSolo: false }),
    ];
  }
  if (
    isServing(host, side, without) &&
    (host.isSolo || without === 'acknowledge alone only when solo')
  ) {
    yield ['acknowledges a write alone', (_, _self, peer) => void (peer.lacksWrites = true)];
  }
  if (other.isFollowing) {
    yield ['replicates its data', (_, self, peer) => void (peer.lacksWrites = self.lacksWrites)];
  }
  if (!host.isSolo) {
    const id = `mark-out-of-sync ${side} ${host.bootId} ${version}`;
    yield [
      'requests mark-out-of-sync',
      (next, self) => {
        self.soloRequestId = id;
        send(next, { id, side, version, runIds: null });
      },
    ];
  }
  const mayMarkInSync = !host.isSolo || without === 'leave solo mode before mark-in-sync';
  if (mayMarkInSync && other.isFollowing && !other.lacksWrites) {
    const runIds = [state.hosts[0].runId, state.hosts[1].runId] as const;
    yield [
      'requests mark-in-sync',
      (next, self) => {
        self.soloRequestId = '';
        send(next, { id: `mark-in-sync ${side} ${runIds.join(' ')}`, side, version, runIds });
      },
    ];
  }
}

function* listHostSteps(state: State, side: Side, without: Safeguard | null): Iterable<Transition> {
  const [host, other] = [state.hosts[side], state.hosts[getOther(side)]];
  yield [
    'outlives its lease',
    (_, self, peer) => void (self.hasLease = self.isGrantInFlight = peer.mayHaveGranted = false),
  ];
  for (const record of [...state.staleRecords, state.record]) {
    if (record.version < host.versionMin) continue;
    yield [`receives version ${record.version}`, (_, self) => receive(self, side, record, without)];
  }
  if (host.record === null) return;
  const { master, version } = host.record;
  if (master !== side) {
    yield ['follows', (_, self) => void (self.isFollowing = self.isTrusted = true)];
    return;
  }
  if (!host.isFollowing) return;
  const keepsMaster = other.record?.master === getOther(side) && other.record.version > version;
  if (!keepsMaster) {
    yield [
      'makes the old master yield',
      (_, self, peer) => {
        peer.yieldedAt = Math.max(peer.yieldedAt, version);
        self.mayHaveGranted = false;
      },
    ];
  }
  if (without === 'wait for the lease') {
    yield [
      'takes a refused connection for a yield',
      (_, self) => void (self.mayHaveGranted = false),
    ];
  }
  if (!host.mayHaveGranted && !isWrongRun(host, side, without)) {
    yield ['promotes its Redis', (_, self) => void (self.isFollowing = false)];
  }
}

function receive(self: Host, side: Side, record: ShardRecord, without: Safeguard | null): void {
  const isReversed = record.state === 'promoting' && without !== 'drop the lease after a reversal';
  if (record.master !== self.record?.master || isReversed) Object.assign(self, NO_LEASE);
  const isOwn = self.soloRequestId !== '' && record.requestId === self.soloRequestId;
  const isConfirmed = record.master === side && (isOwn || without === 'match the request ID');
  self.isSolo = (self.isSolo || isConfirmed) && record.state === 'out-of-sync';
  self.soloRequestId = '';
  self.record = record;
  self.versionMin = record.version + 1;
  if (self.yieldedAt <= record.version) self.yieldedAt = 0;
}

function* listBrokerSteps(state: State, side: Side, bounds: Bounds): Iterable<Transition> {
  const { record } = state;
  if (record.version >= bounds.versions) return;
  const commit = (next: State, changes: Partial<ShardRecord>): void => {
    next.staleRecords = [...next.staleRecords, record];
    next.record = { ...record, requestId: '', ...changes, version: record.version + 1 };
  };
  if (record.master !== side) {
    if (record.state === 'out-of-sync' || state.promotions >= bounds.promotions) return;
    yield [
      'is promoted by the broker',
      (next) => {
        next.promotions++;
        commit(next, { master: side, state: 'promoting' });
      },
    ];
    return;
  }
  for (const { id, runIds } of state.requests.filter((request) => request.side === side)) {
    yield runIds === null
      ? [
          'has its mark-out-of-sync request committed',
          (next) => commit(next, { state: 'out-of-sync', requestId: id, runIds }),
        ]
      : [
          'has its mark-in-sync request committed',
          (next) => commit(next, { state: 'in-sync', runIds }),
        ];
  }
}

function* listRestarts(
  state: State,
  side: Side,
  bounds: Bounds,
  without: Safeguard | null,
): Iterable<Transition> {
  const [first, second] = state.hosts;
  if (first.bootId + second.bootId < bounds.proxyRestarts) {
    yield [
      'restarts its proxy',
      (_, self) =>
        Object.assign(self, NO_LEASE, {
          record: null,
          versionMin: without === 'check the boot ID' ? 0 : state.record.version,
          bootId: self.bootId + 1,
          mayHaveGranted: without !== 'wait after a restart',
          yieldedAt: 0,
        }),
    ];
  }
  if (first.runId + second.runId < bounds.redisRestarts) {
    const changes = {
      runId: state.hosts[side].runId + 1,
      isFollowing: false,
      isTrusted: false,
      lacksWrites: true,
    };
    yield ['restarts its Redis empty', (_, self) => Object.assign(self, changes)];
  }
}

function isWrongRun({ record, runId }: Host, side: Side, without: Safeguard | null): boolean {
  return (
    without !== 'check the run ID' &&
    record?.state === 'promoting' &&
    record.runIds?.[side] !== runId
  );
}

function isReady(host: Host, side: Side, without: Safeguard | null): boolean {
  return (
    host.record?.master === side &&
    !host.isFollowing &&
    host.isTrusted &&
    !isWrongRun(host, side, without)
  );
}

function isServing(host: Host, side: Side, without: Safeguard | null): boolean {
  const hasPermit = host.hasLease || (host.isSolo && !host.mayHaveGranted);
  return hasPermit && host.yieldedAt === 0 && isReady(host, side, without);
}

function getOther(side: Side): Side {
  return side === 0 ? 1 : 0;
}

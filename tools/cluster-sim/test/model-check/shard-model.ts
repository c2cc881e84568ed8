// An abstract model of the failover protocol (docs/design/failover.md#rules), small enough to check exhaustively:
// one shard on the servers A, B and C, with a replicated durability.
//
// Timeouts fire at any time. Requests and metadata may be lost or delayed, proxies restart, one Redis server at a time
// restarts empty, and the broker may promote or remove any member of the set.
//
// The master may ask to lag or go solo at any time, and the broker may grant a lease and then remove any replica. That
// covers every verdict on which side is at fault, so the evidence for it affects only availability.
//
// A lease lasts until a successor has waited for it, which is the worst case. The grace period of a demoted master
// lasts until it follows another one. Only one request per version can be
// committed, so one slot holds it, and a proxy only needs to know whether it has the latest version. A resync is one
// step. Clocks, the loss bound of `async`, AOF restarts, slot migration and a restored broker are left to the simulator.

const PROMOTIONS_MAX = 2;

/** Rules that can be switched off, to show that each is necessary. */
export const SAFEGUARDS = [
  'hold the lease of every needed replica',
  'wait for every needed replica',
  'need a replica until the broker has dropped it',
  'need a replica before proposing it',
  'need all replicas after a restart',
  'do not follow a restarted master',
  'name the term',
  'wait for the lease',
  'give up the broker lease before ending the lagging state',
  'keep the lagging state through a removal',
  'keep the lagging state through a promotion',
  'lag only with replicas that have granted a lease',
  'propose nothing before the takeover',
  'wait for every needed replica after a demotion',
] as const;

type Safeguard = (typeof SAFEGUARDS)[number];

export interface Model {
  readonly servers: 2 | 3;
  readonly without: Safeguard | null;
}

/** Objects would be too slow for millions of states. A set of servers is a bit mask. */
type State = Buffer;

/** The state that `change` makes of a copy of the current one is a successor. */
type AddStep = (name: string, server: number, change: (next: State) => void) => void;

let size = 0;
const allocate = (length = 1): number => (size += length) - length;
// The broker. The last record of each term is kept, because it can reach a proxy late.
const TERM = allocate();
const MASTER = allocate(PROMOTIONS_MAX + 1);
const IN_SYNC = allocate(PROMOTIONS_MAX + 1);
const IS_LAGGING = allocate(PROMOTIONS_MAX + 1);
/** The servers whose process is not the recorded one. */
const RESTARTED = allocate();
// The request in flight, and the servers whose new run ID it carries.
const HAS_REQUEST = allocate();
const REQUEST_SET = allocate();
const REQUEST_LAGGING = allocate();
const REQUEST_RUNS = allocate();
// Each proxy: the term that it knows, the term to which it has yielded, and the replicas whose leases it needs and holds.
const VIEW = allocate(3);
const YIELDED = allocate(3);
const NEEDED = allocate(3);
const LEASES = allocate(3);
// The masters that have taken over, that lack the last record of their term, and that hold a broker lease.
const READY = allocate();
const OUTDATED = allocate();
const BROKER_LEASE = allocate();
// The server that each one replicates, or itself, and the servers that lack an acknowledged write.
const SOURCE = allocate(3);
const LACKING = allocate();

const get = (state: State, field: number): number => state[field] ?? 0;
const bit = (server: number): number => 1 << server;
const has = (state: State, field: number, server: number): boolean =>
  (get(state, field) & bit(server)) !== 0;
const add = (state: State, field: number, set: number): void =>
  void (state[field] = get(state, field) | set);
const remove = (state: State, field: number, set: number): void =>
  void (state[field] = get(state, field) & ~set);
const hasSeveral = (set: number): boolean => (set & (set - 1)) !== 0;
const getKnownMaster = (state: State, server: number): number =>
  get(state, MASTER + get(state, VIEW + server));

export function createInitialState({ servers }: Model): State {
  const state = Buffer.alloc(size);
  state[IN_SYNC] = state[NEEDED] = state[LEASES] = bit(servers) - 2;
  state[READY] = bit(0);
  if (servers === 2) state[SOURCE + 2] = 2;
  return state;
}

/** Returns the invariant that a state violates, or `null`. */
export function findViolation(state: State, model: Model): string | null {
  const serving = select((server) => isServing(state, server, model));
  if (hasSeveral(serving)) return 'split brain';
  return (serving | getPromotable(state)) & get(state, LACKING) ? 'acknowledged write lost' : null;
}

/** Calls `visit` with every state that can follow, which is valid only during the call. */
export function visitSuccessors(
  state: State,
  model: Model,
  visit: (next: State, name: string, server: number) => void,
): void {
  const next = Buffer.allocUnsafe(size);
  const step: AddStep = (name, server, change) => {
    next.set(state);
    change(next);
    forgetOldTerms(next, model);
    visit(next, name, server);
  };
  for (let server = 0; server < model.servers; server++) {
    addReplicaSteps(state, server, model, step);
    addTakeovers(state, server, model, step);
    addWrites(state, server, model, step);
    addBrokerSteps(state, server, model, step);
    addRestarts(state, server, model, step);
  }
  addRequests(state, model, step);
}

function addReplicaSteps(state: State, self: number, { without }: Model, step: AddStep): void {
  const [view, master, source] = [
    get(state, VIEW + self),
    getKnownMaster(state, self),
    get(state, SOURCE + self),
  ];
  for (let term = view + 1; term <= get(state, TERM); term++)
    step(`learns term ${term}`, self, (next) => learnTerm(next, self, term));
  if (has(state, OUTDATED, self)) {
    step('learns the record', self, (next) => {
      remove(next, OUTDATED, bit(self));
      next[NEEDED + self] = get(next, IN_SYNC + view);
    });
  }
  if (has(state, LACKING, self) !== has(state, LACKING, source))
    step('replicates', self, (next) => copyData(next, source, self));
  const isSameTerm = get(state, VIEW + master) === view || without === 'name the term';
  if (master === self || !has(state, READY, master) || !isSameTerm) return;
  if (source === master)
    return step('grants a lease', self, (next) => add(next, LEASES + master, bit(self)));
  step('attaches to its master', self, (next) => {
    next[SOURCE + self] = master;
    next[NEEDED + self] = 0;
    copyData(next, master, self);
  });
}

function addTakeovers(
  state: State,
  self: number,
  { servers, without }: Model,
  step: AddStep,
): void {
  if (
    getKnownMaster(state, self) !== self ||
    has(state, READY, self) ||
    has(state, RESTARTED, self)
  )
    return;
  const [view, source] = [get(state, VIEW + self), get(state, SOURCE + self)];
  const takeOver = (next: State): void => {
    next[SOURCE + self] = self;
    add(next, READY, bit(self));
  };
  step('waits for the leases and takes over', self, (next) => {
    for (let other = 0; other < (without === 'wait for the lease' ? 0 : servers); other++) {
      remove(next, LEASES + other, bit(self));
      if (get(state, IS_LAGGING + view) && get(state, VIEW + other) < view)
        remove(next, BROKER_LEASE, bit(other));
    }
    takeOver(next);
  });
  const keepsMaster = get(state, VIEW + source) > view && getKnownMaster(state, source) === source;
  if (source === self || keepsMaster) return;
  step('makes its source yield and takes over', self, (next) => {
    next[YIELDED + source] = Math.max(view, get(state, YIELDED + source));
    takeOver(next);
  });
}

function addWrites(state: State, self: number, model: Model, step: AddStep): void {
  const needed = get(state, NEEDED + self);
  const isInGrace = getKnownMaster(state, self) !== self && needed !== 0;
  if (!isInGrace && !isServing(state, self, model)) return;
  if (needed & ~getCurrentFollowers(state, self)) return;
  const suffix = isInGrace ? ' after a demotion' : '';
  const isHasty = model.without === `wait for every needed replica${suffix}` && hasSeveral(needed);
  const missed =
    (bit(model.servers) - 1) & ~bit(self) & ~(isHasty ? needed & (needed - 1) : needed);
  step(`acknowledges a write${suffix}`, self, (next) => add(next, LACKING, missed));
}

function addBrokerSteps(state: State, self: number, { without }: Model, step: AddStep): void {
  const term = get(state, TERM);
  if (!has(state, IN_SYNC + term, self)) return;
  step('is removed by the broker', self, (next) => {
    remove(next, IN_SYNC + term, bit(self));
    if (without === 'keep the lagging state through a removal') next[IS_LAGGING + term] = 0;
    raiseVersion(next);
  });
  // By symmetry, B stands for C in the first promotion.
  if (has(state, RESTARTED, self) || term === PROMOTIONS_MAX || (term === 0 && self === 2)) return;
  step('is promoted', self, (next) => {
    dropRequest(next);
    next[TERM] = term + 1;
    next[MASTER + term + 1] = self;
    next[IN_SYNC + term + 1] =
      (get(state, IN_SYNC + term) | bit(get(state, MASTER + term))) & ~bit(self);
    const isForgotten = without === 'keep the lagging state through a promotion' && term > 0;
    next[IS_LAGGING + term + 1] = isForgotten ? 0 : get(state, IS_LAGGING + term);
  });
}

function addRestarts(state: State, self: number, { servers, without }: Model, step: AddStep): void {
  step('restarts its proxy', self, (next) => {
    next[NEEDED + self] = 0;
    learnTerm(next, self, get(state, TERM));
    if (getKnownMaster(next, self) === self && without !== 'need all replicas after a restart')
      next[NEEDED + self] = (bit(servers) - 1) & ~bit(self);
  });
  if (get(state, RESTARTED) !== 0) return;
  step('restarts its Redis empty', self, (next) => {
    stopServing(next, self);
    if (getKnownMaster(state, self) !== self) next[NEEDED + self] = 0;
    for (let other = 0; other < servers; other++) {
      const isLockedOut =
        get(state, SOURCE + other) === self && without !== 'do not follow a restarted master';
      if (other === self || isLockedOut) next[SOURCE + other] = other;
    }
    add(next, RESTARTED, bit(self));
    add(next, LACKING, bit(self));
  });
}

/** A request that is based on an outdated version has no effect, so only the current master makes any. */
function addRequests(state: State, { servers, without }: Model, step: AddStep): void {
  const term = get(state, TERM);
  const [master, inSync] = [get(state, MASTER + term), get(state, IN_SYNC + term)];
  if (get(state, HAS_REQUEST)) {
    step('has its request committed', master, (next) => {
      next[IN_SYNC + term] = get(state, REQUEST_SET);
      next[IS_LAGGING + term] = get(state, REQUEST_LAGGING);
      remove(next, RESTARTED, get(state, REQUEST_RUNS));
      if (get(state, REQUEST_LAGGING) && has(state, READY, master))
        add(next, BROKER_LEASE, bit(master));
      raiseVersion(next);
    });
  }
  const isReady = has(state, READY, master) || without === 'propose nothing before the takeover';
  if (!isReady || get(state, VIEW + master) !== term || has(state, OUTDATED, master)) return;
  const leases = get(state, LEASES + master);
  const caughtUp = getCurrentFollowers(state, master) & leases;
  const mayLag =
    without === 'lag only with replicas that have granted a lease' ? inSync : inSync & leases;
  const propose = (next: State, set: number, isLagging: boolean): void => {
    next[HAS_REQUEST] = 1;
    next[REQUEST_SET] = set;
    next[REQUEST_LAGGING] = Number(isLagging);
    next[REQUEST_RUNS] = isLagging ? 0 : set & caughtUp & get(state, RESTARTED);
    if (without === 'need a replica until the broker has dropped it') next[NEEDED + master] = set;
    else if (without !== 'need a replica before proposing it') add(next, NEEDED + master, set);
    if (
      !isLagging &&
      set !== 0 &&
      without !== 'give up the broker lease before ending the lagging state'
    )
      remove(next, BROKER_LEASE, bit(master));
  };
  for (let set = 0; set < bit(servers); set++) {
    const names = SET_NAMES[set];
    if ((set & ~(inSync | caughtUp)) === 0)
      step(`proposes ${names}`, master, (next) => propose(next, set, false));
    if (set !== 0 && (set & ~mayLag) === 0)
      step(`requests a broker lease with ${names}`, master, (next) => propose(next, set, true));
  }
}

const SET_NAMES = ['{}', '{A}', '{B}', '{A,B}', '{C}', '{A,C}', '{B,C}'];

function select(isMember: (server: number) => boolean): number {
  return Number(isMember(0)) | (Number(isMember(1)) << 1) | (Number(isMember(2)) << 2);
}

function isServing(state: State, self: number, { without }: Model): boolean {
  if (!has(state, READY, self) || get(state, YIELDED + self) > get(state, VIEW + self))
    return false;
  const leases = get(state, LEASES + self);
  if (without === 'hold the lease of every needed replica' && leases !== 0) return true;
  return (get(state, NEEDED + self) & ~leases) === 0 || has(state, BROKER_LEASE, self);
}

function getPromotable(state: State): number {
  return get(state, IN_SYNC + get(state, TERM)) & ~get(state, RESTARTED);
}

function getCurrentFollowers(state: State, master: number): number {
  return (
    select((server) => server !== master && get(state, SOURCE + server) === master) &
    ~get(state, LACKING)
  );
}

function stopServing(state: State, self: number): void {
  remove(state, READY, bit(self));
  remove(state, BROKER_LEASE, bit(self));
  state[LEASES + self] = 0;
}

function learnTerm(state: State, self: number, term: number): void {
  const mayHaveWrites = has(state, READY, self) || getKnownMaster(state, self) !== self;
  const kept = mayHaveWrites ? get(state, NEEDED + self) : 0;
  stopServing(state, self);
  remove(state, OUTDATED, bit(self));
  state[VIEW + self] = term;
  state[NEEDED + self] = getKnownMaster(state, self) === self ? get(state, IN_SYNC + term) : kept;
}

function dropRequest(state: State): void {
  state[HAS_REQUEST] = state[REQUEST_SET] = state[REQUEST_LAGGING] = state[REQUEST_RUNS] = 0;
}

function raiseVersion(state: State): void {
  const master = get(state, MASTER + get(state, TERM));
  if (state[VIEW + master] === state[TERM]) add(state, OUTDATED, bit(master));
  dropRequest(state);
}

function copyData(state: State, from: number, to: number): void {
  (has(state, LACKING, from) ? add : remove)(state, LACKING, bit(to));
}

/** Clears what can no longer have an effect, so that equivalent states are equal. */
function forgetOldTerms(state: State, { servers }: Model): void {
  let oldest = get(state, TERM);
  for (let server = 0; server < servers; server++) {
    const view = get(state, VIEW + server);
    oldest = Math.min(oldest, view);
    if (get(state, YIELDED + server) <= view) state[YIELDED + server] = 0;
  }
  for (let term = 0; term < get(state, TERM); term++) {
    const master = get(state, MASTER + term);
    const view = get(state, VIEW + master);
    if (view > term || (view === term && !has(state, OUTDATED, master))) state[IN_SYNC + term] = 0;
    if (view > term || (view === term && has(state, READY, master))) state[IS_LAGGING + term] = 0;
    if (term < oldest) state[MASTER + term] = 0;
  }
}

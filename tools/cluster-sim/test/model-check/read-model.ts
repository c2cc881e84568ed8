// An abstract model of one write and any number of reads of its key (packages/proxy-core/src/backend/unconfirmed-keys.ts).
// It builds on what shard-model.ts shows: only one master serves, and it needs every replica that can be promoted.
// A set of servers is a bit mask.
import { findPath } from './find-path.ts';

/** Rules that can be switched off, to show that each is necessary. */
export const READ_SAFEGUARDS = [
  'mark the key before the write is sent',
  'check the key when the reply arrives',
  'wait for a receipt that is issued after the reply',
  'keep the mark until a receipt that is issued after the reply to the write',
  'keep the mark of a write whose outcome is unknown',
  'mark every key after a restart of the proxy',
  'mark every key after a promotion',
] as const;

type Safeguard = (typeof READ_SAFEGUARDS)[number];

const SERVERS = [1, 2, 4];

const INITIAL = {
  master: 1,
  promotable: 2 | 4,
  /** The servers that have the write. */
  copies: 0,
  write: 'unsent' as 'unsent' | 'sent' | 'executed' | 'ended',
  /** A mark is 'due' once its write has a reply or has been lost, and 'covered' once a receipt has been issued since. */
  mark: 'none' as 'none' | 'set' | 'due' | 'covered',
  read: 'idle' as 'idle' | 'sent' | 'executed' | 'held' | 'covered',
  wasMarkedAtSend: false,
  showsWrite: false,
  /** Whether the master has executed the receipt in flight before or after the write. See receipt-model.ts. */
  receipt: 'none' as 'none' | 'before' | 'after',
  /** True once a client has seen the write. */
  isSeen: false,
};

type State = typeof INITIAL;
type Steps = Generator<[string, Partial<State>]>;

/** Returns a shortest path on which a client sees a write that a failover can take back, or `null` if there is none. */
export function exploreReads(without: Safeguard | null): {
  readonly seenCount: number;
  readonly counterexample: string | null;
} {
  let seenCount = 0;
  const counterexample = findPath(
    INITIAL,
    (state) => listSteps(state, without),
    (state) => {
      seenCount += Number(state.isSeen);
      return state.isSeen && ((state.master | state.promotable) & ~state.copies) !== 0;
    },
  );
  return { seenCount, counterexample };
}

function* listSteps(state: State, without: Safeguard | null): Steps {
  yield* listWriteSteps(state, without);
  yield* listReadSteps(state, without);
  yield* listReceiptSteps(state, without);
  const { master, promotable, copies, write } = state;
  const reset = {
    write: write === 'unsent' ? write : 'ended',
    read: 'idle',
    receipt: 'none',
  } as const;
  const markUnless = (rule: Safeguard): State['mark'] => (without === rule ? 'none' : 'due');
  yield [
    'restart the proxy',
    { ...reset, mark: markUnless('mark every key after a restart of the proxy') },
  ];
  for (const server of SERVERS.filter((each) => each !== master)) {
    if (copies & master) yield [`replicate to ${server}`, { copies: copies | server }];
    if (promotable & server) {
      const others = promotable & ~server;
      yield [`drop ${server}`, { promotable: others }];
      const mark = markUnless('mark every key after a promotion');
      yield [`promote ${server}`, { ...reset, master: server, promotable: others, mark }];
    } else {
      const synced = copies & master ? copies | server : copies & ~server;
      yield [`sync and add ${server}`, { promotable: promotable | server, copies: synced }];
    }
  }
}

function* listWriteSteps({ write, mark, master, copies }: State, without: Safeguard | null): Steps {
  if (write === 'unsent') {
    const isLate = without === 'mark the key before the write is sent';
    yield ['send the write', { write: 'sent', mark: isLate ? mark : 'set' }];
  }
  if (write === 'sent') yield ['execute the write', { write: 'executed', copies: copies | master }];
  if (write === 'executed') yield ['receive its reply', { write: 'ended', mark: 'due' }];
  if (write === 'sent' || write === 'executed') {
    const isDropped = without === 'keep the mark of a write whose outcome is unknown';
    yield ['lose its connection', { write: 'ended', mark: isDropped ? 'none' : 'due' }];
  }
}

function* listReadSteps(state: State, without: Safeguard | null): Steps {
  const { read, mark, master, promotable, copies, showsWrite } = state;
  if (read === 'idle') yield ['send a read', { read: 'sent', wasMarkedAtSend: mark !== 'none' }];
  if (read === 'sent')
    yield ['execute the read', { read: 'executed', showsWrite: (copies & master) !== 0 }];
  if (read !== 'executed') return;
  const isMarked =
    without === 'check the key when the reply arrives' ? state.wasMarkedAtSend : mark !== 'none';
  const isHasty = without === 'wait for a receipt that is issued after the reply';
  if (isMarked && promotable !== 0)
    yield ['hold its reply', { read: isHasty ? 'covered' : 'held' }];
  else yield ['deliver its reply', { read: 'idle', isSeen: state.isSeen || showsWrite }];
}

function* listReceiptSteps(state: State, without: Safeguard | null): Steps {
  const { receipt, read, mark, master, promotable, copies, showsWrite } = state;
  if (receipt === 'none') {
    const issued = {
      receipt: copies & master ? 'after' : 'before',
      mark: mark === 'due' ? 'covered' : mark,
      read: read === 'held' ? 'covered' : read,
    } as const;
    yield ['issue a receipt', issued];
    // The reply to the write need not have arrived, because the master executes its batch in order.
    if (state.write === 'executed')
      yield [
        "execute the receipt of the write's batch",
        { ...issued, write: 'ended', mark: 'covered' },
      ];
  } else if (receipt === 'before' || (promotable & ~copies) === 0) {
    const isHasty =
      mark === 'due' &&
      without === 'keep the mark until a receipt that is issued after the reply to the write';
    const delivery =
      read === 'covered' ? ({ read: 'idle', isSeen: state.isSeen || showsWrite } as const) : {};
    yield [
      'get it from all replicas',
      { receipt: 'none', mark: mark === 'covered' || isHasty ? 'none' : mark, ...delivery },
    ];
  }
}

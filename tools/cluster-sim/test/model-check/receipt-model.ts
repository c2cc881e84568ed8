// An abstract model of the receipts that confirm one write (packages/proxy-core/src/backend/replica-acks.ts). It builds
// on what shard-model.ts shows: the master needs every replica that can be promoted. Here there are two of them.
import { findPath } from './find-path.ts';

/** Rules that can be switched off, to show that each is necessary. */
export const RECEIPT_SAFEGUARDS = [
  "count another connection's receipt only if it was issued after the reply",
  'wait for every needed replica',
  "accept receipts only from the replica's process",
  'fail the write if the master has restarted or been promoted',
  'count a lease only for a sample from after the reply',
] as const;

type Safeguard = (typeof RECEIPT_SAFEGUARDS)[number];
type Replica = 'a' | 'b';

/** What one receipt does. Only one is in flight, because each is judged by itself. */
type Receipt = 'none' | 'issued' | 'before-write' | 'after-write';

const INITIAL = {
  write: 'sent' as 'sent' | 'executed' | 'buffered' | 'acknowledged' | 'failed',
  masterHasIt: false,
  receipt: 'none' as Receipt,
  /** True if the proxy takes that receipt, and the last sample of the master's position, to cover the write. */
  isCovering: false,
  isSampleCovering: false,
  sampleHasIt: false,
  a: { hasIt: false, isFed: false, hasConfirmed: false },
  b: { hasIt: false, isFed: false, hasConfirmed: false },
};

type State = typeof INITIAL;
type Steps = Generator<[string, Partial<State>]>;

/**
 * Returns a shortest path on which a write is acknowledged that a replica lacks, or `null` if there is none.
 * @param hasLeases False leaves only the receipts to confirm it.
 */
export function exploreReceipts(
  without: Safeguard | null,
  hasLeases = true,
): { readonly acknowledgedCount: number; readonly counterexample: string | null } {
  let acknowledgedCount = 0;
  const counterexample = findPath(
    INITIAL,
    (state) => listSteps(state, without, hasLeases),
    ({ write, a, b }) => {
      acknowledgedCount += Number(write === 'acknowledged');
      return write === 'acknowledged' && !(a.hasIt && b.hasIt);
    },
  );
  return { acknowledgedCount, counterexample };
}

function* listSteps(state: State, without: Safeguard | null, hasLeases: boolean): Steps {
  const { write, masterHasIt, a, b } = state;
  if (write === 'acknowledged' || write === 'failed') return;
  if (write === 'sent') yield ['execute the write', { write: 'executed', masterHasIt: true }];
  if (write === 'executed') yield ['receive its reply', { write: 'buffered' }];
  const isConfirmed =
    without === 'wait for every needed replica' ? a.hasConfirmed : a.hasConfirmed && b.hasConfirmed;
  if (write === 'buffered' && isConfirmed) yield ['acknowledge it', { write: 'acknowledged' }];
  if (write === 'buffered' && masterHasIt) {
    const isKept = without === 'fail the write if the master has restarted or been promoted';
    yield ["replace the master's data", { masterHasIt: false, write: isKept ? write : 'failed' }];
  }
  yield* listReceiptSteps(state, without);
  for (const name of ['a', 'b'] as const) yield* listReplicaSteps(state, name, without);
  if (hasLeases) yield* listLeaseSteps(state, without);
}

function* listReceiptSteps(state: State, without: Safeguard | null): Steps {
  const { write, masterHasIt, receipt, a, b } = state;
  const unfed = { a: { ...a, isFed: false }, b: { ...b, isFed: false } };
  const isHasty =
    without === "count another connection's receipt only if it was issued after the reply";
  const isCovering = write === 'buffered' || isHasty;
  yield ['issue a receipt on another connection', { ...unfed, receipt: 'issued', isCovering }];
  const executed = {
    receipt: masterHasIt ? 'after-write' : 'before-write',
    a: { ...a, isFed: true },
    b: { ...b, isFed: true },
  } as const;
  if (receipt === 'issued') yield ['execute the receipt', executed];
  if (write !== 'sent')
    yield ["execute the receipt of the write's batch", { ...executed, isCovering: true }];
}

/** A replica `isFed` while the receipt is in its replication stream. */
function* listReplicaSteps(state: State, name: Replica, without: Safeguard | null): Steps {
  const { masterHasIt, receipt, isCovering, [name]: replica } = state;
  const change = (fields: Partial<State['a']>) => ({ [name]: { ...replica, ...fields } });
  if (masterHasIt) yield [`sync ${name} fully`, change({ hasIt: true, isFed: false })];
  if (!replica.isFed) return;
  const hasIt = replica.hasIt || receipt === 'after-write';
  const hasConfirmed = replica.hasConfirmed || isCovering;
  yield [`get the receipt from ${name}`, change({ hasIt, isFed: false, hasConfirmed })];
  yield [`lose the receipt of ${name}`, change({ hasIt, isFed: false })];
  if (without === "accept receipts only from the replica's process")
    yield [`get it from another process at the address of ${name}`, change({ hasConfirmed })];
}

function* listLeaseSteps(state: State, without: Safeguard | null): Steps {
  const { write, masterHasIt, isSampleCovering, sampleHasIt } = state;
  const isHasty = without === 'count a lease only for a sample from after the reply';
  yield [
    "sample the master's position",
    { sampleHasIt: masterHasIt, isSampleCovering: write === 'buffered' || isHasty },
  ];
  for (const name of ['a', 'b'] as const) {
    if (isSampleCovering && (state[name].hasIt || !sampleHasIt))
      yield [`get a lease from ${name} there`, { [name]: { ...state[name], hasConfirmed: true } }];
  }
}

// UMCTL PREFIXES, with which a broker takes the proxies through a change of the prefix rules. Both messages are JSON.
import type { SlotRanges } from '@undermoon/slots';
import {
  EPOCH,
  ADDRESS,
  arrayOf,
  type JsonCodec,
  type JsonOutcome,
  objectOf,
  oneOf,
  readJsonText,
  scalar,
} from '../json/form.ts';
import { SLOT_RANGES } from '../json/tagged-slots.ts';
import type { NodeAddress } from '../node-address.ts';
import type { Epoch } from '../epoch.ts';

/** The process of a master whose moving keys no longer change. */
export interface SettledMaster {
  readonly server: NodeAddress;
  readonly runId: string;
}

/** A request. The broker repeats it until it has ended, and every step may run any number of times. */
export interface PrefixStep {
  /** The setting `key_prefix_change`. A proxy that has another one does nothing. */
  readonly change: string;
  /** The cluster's epoch. A result from another one may be about another master. */
  readonly epoch: Epoch;
  /**
   * - `drain`: wait for the commands that began before the pause.
   * - `settle`: also wait until the masters have run them.
   * - `copy`: fetch keys from the `sources`, and wait for the replicas and the disk.
   * - `delete`: delete the keys of other shards, and wait likewise.
   */
  readonly kind: 'drain' | 'settle' | 'copy' | 'delete';
  /** The masters of the proxy that gets the request. */
  readonly masters: readonly NodeAddress[];
  readonly sources: readonly (SettledMaster & { readonly slots: SlotRanges })[];
}

/** How far a proxy has got with a step. */
export interface PrefixStepResult {
  /** A step that has `failed` would do so again. One that is `pending` is running, or has met an obstacle that may pass. */
  readonly state: 'done' | 'pending' | 'failed';
  /** Empty if there is no obstacle. */
  readonly reason: string;
  readonly settled: readonly SettledMaster[];
}

const TEXT: JsonCodec<string> = scalar(
  (value) => (typeof value === 'string' ? value : null),
  'a string',
  { type: 'string' },
);
const MASTER = { server: ['server', ADDRESS], runId: ['run_id', TEXT] } as const;

const STEP = objectOf<PrefixStep>({
  change: ['change', TEXT],
  epoch: ['epoch', EPOCH],
  kind: ['kind', oneOf(['drain', 'settle', 'copy', 'delete'])],
  masters: ['masters', arrayOf(ADDRESS)],
  sources: [
    'sources',
    arrayOf(objectOf<PrefixStep['sources'][number]>({ ...MASTER, slots: ['slots', SLOT_RANGES] })),
  ],
});

const RESULT = objectOf<PrefixStepResult>({
  state: ['state', oneOf(['done', 'pending', 'failed'])],
  reason: ['reason', TEXT],
  settled: ['settled', arrayOf(objectOf<SettledMaster>(MASTER))],
});

/** Returns the JSON of a request. */
export function encodePrefixStep(step: PrefixStep): string {
  return JSON.stringify(STEP.write(step));
}

/** Reads the JSON of a request, or says which field is invalid. */
export function parsePrefixStep(text: string): JsonOutcome<PrefixStep> {
  return readJsonText(STEP, text);
}

/** Returns the JSON of a proxy's reply. */
export function encodePrefixStepResult(result: PrefixStepResult): string {
  return JSON.stringify(RESULT.write(result));
}

/** Reads the JSON of a proxy's reply, or says which field is invalid. */
export function parsePrefixStepResult(text: string): JsonOutcome<PrefixStepResult> {
  return readJsonText(RESULT, text);
}

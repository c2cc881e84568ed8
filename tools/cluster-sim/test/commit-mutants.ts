// The commit protocol without one of its rules. Each is a patch to the product's source.
import type { Theme } from '../src/faults/plan-transactions.ts';
import type { Patch } from './mutants.ts';

export interface CommitMutant extends Patch {
  readonly rule: string;
  /** The faults that expose it. */
  readonly theme: Theme;
}

const ATTEMPT = 'atomic/attempt.ts';
const HOLDS = 'atomic/holds.ts';
const PARTICIPANT = 'atomic/participant.ts';
const RECOVERY = 'atomic/recovery.ts';
const REPAIR = 'atomic/repair.ts';

export const COMMIT_MUTANTS: readonly CommitMutant[] = [
  {
    rule: 'relock',
    theme: 'switchovers',
    file: HOLDS,
    from: 'master.locks.request(hold, true);',
    to: 'return hold;',
  },
  {
    rule: 'exclusive locks',
    theme: 'switchovers',
    file: 'atomic/lock-table.ts',
    from: 'if (blockers.length === 0 && !isReserved) {',
    to: 'if (true) {',
  },
  {
    rule: 'confirm-before-answer',
    theme: 'failures',
    file: PARTICIPANT,
    from: 'await store.prepare(part, body)',
    to: "store.prepare(part, body) && { status: 'prepared' }",
  },
  {
    rule: 'record-refusal',
    theme: 'failures',
    file: RECOVERY,
    from: "verb: 'ask', id, slot, mayRefuse: true,",
    to: "verb: 'ask', id, slot,",
  },
  {
    rule: 'no-abort-on-timeout',
    theme: 'failures',
    file: 'protocol/transaction-record.ts',
    from: "others.includes(null) ? null : 'commit'",
    to: "others.includes(null) ? 'abort' : 'commit'",
  },
  {
    rule: 'remember-until-all',
    theme: 'failures',
    file: RECOVERY,
    from: "state !== null && state !== 'prepared'",
    to: "state !== 'prepared'",
  },
  {
    rule: 'handover-after-records',
    theme: 'migrations',
    file: HOLDS,
    from: "handover.holds.every(({ state }) => state === 'ended')",
    to: 'true',
  },
  {
    rule: 'running a part whose record is evicted',
    theme: 'evictions',
    file: PARTICIPANT,
    from: 'await this.#runUnrecorded(hold, run, response)',
    to: "{ status: 'committed' }",
  },
  {
    rule: 'remembering a state whose record is evicted',
    theme: 'evictions',
    file: PARTICIPANT,
    from: "if (isSafe && response.status === 'refused') {",
    to: 'if (false) {',
  },
  {
    rule: 'repair',
    theme: 'power-losses',
    file: REPAIR,
    from: 'for (const entry of lost) isRepaired',
    to: 'for (const entry of []) isRepaired',
  },
  {
    rule: 'keep-until-synced',
    theme: 'power-losses',
    file: ATTEMPT,
    from: 'const needsSync = this.#redo.size > 0 || undefined;',
    to: 'const needsSync = undefined;',
  },
];

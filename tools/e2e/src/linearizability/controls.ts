// Setups that are not linearizable. Each shows that its scene and the checker find that violation.
import type { Patch } from './broken-proxy.ts';
import { type Scene, SCENES } from './scenes.ts';

export interface Control {
  readonly scene: Scene;
  readonly patches: readonly Patch[];
}

export const CONTROLS = {
  /** The durability, instead of a defect. */
  async: { scene: SCENES.unconfirmed, patches: [] },
  /** `ReplicaReceipts` releases replies without their receipts. */
  'no-receipts': {
    scene: SCENES.unconfirmed,
    patches: [['getArrived(stream = -1) {', 'getArrived(stream = -1) { return Infinity;']],
  },
  /** `UnconfirmedKeys` lets every reply to a read pass. */
  'unchecked-reads': {
    scene: SCENES.unconfirmed,
    patches: [['needsChecks() {', 'needsChecks() { return false;']],
  },
  /** A new master does not lock the keys of its prepared transactions. */
  'no-relock': {
    scene: SCENES.relock,
    patches: [['master.locks.request(hold, true);', 'return;']],
  },
  /** The writes that wait for a lock reach a master that has dropped it in a switchover. */
  'open-gate': {
    scene: SCENES.switchover,
    patches: [['this.#hasDroppedLocks ||= hadLocks;', '']],
  },
  /** A blocked move stays in the server when its destination is locked. */
  'blocked-moves': {
    scene: SCENES.blocking,
    patches: [['if (movesIntoLock(', 'if (false && movesIntoLock(']],
  },
  /** A script waits only for the locks of the keys that it names. */
  'undeclared-keys': {
    scene: SCENES.undeclared,
    patches: [['return isOwn !== false ||', 'return true ||']],
  },
  /** A transaction commits although a watched key has expired since the check of the watch. */
  'no-deadline': {
    scene: SCENES.watchedExpiry,
    patches: [['const deadlineMs = Math.min(...times);', 'const deadlineMs = Infinity;']],
  },
  /** A part does not find the keys that have expired since its prepare. */
  'no-saved-keys': {
    scene: SCENES.watchedExpiry,
    patches: [['if (hasSavedKeys) {', 'if (false) {']],
  },
  /** Each shard counts a TTL from the time at which it runs its part. */
  'own-ttls': {
    scene: SCENES.sharedExpiry,
    patches: [['const timed = parseTimed(command);', 'const timed = null;']],
  },
  /** A command that may touch any key does not lock its whole shard. */
  'no-shard-locks': {
    scene: SCENES.flushes,
    patches: [['share.isWholeShard ||= command.usesAnyKey;', '']],
  },
  /** A record is the first key to be evicted, and a part without one counts as done. */
  'evicted-records': {
    scene: SCENES.cache,
    patches: [
      ['if options.countsUses then', 'if false then'],
      ['await this.#runUnrecorded(hold,', '{ status: "committed" } ?? this.#runUnrecorded(hold,'],
    ],
  },
  /** No write waits for the earlier ones of its pipeline. */
  'unordered-writes': {
    scene: SCENES.pipelines,
    patches: [['return (blocking & this.#awaited) !== 0;', 'return false;']],
  },
  /** A write is sent without its notice. */
  'no-notices': {
    scene: SCENES.notices,
    patches: [['if (end <= this.#noticedEnd) return false;', 'return false;']],
  },
  /** A renewal of a read lease clears the marks of locked keys. */
  'unmarked-locks': {
    scene: SCENES.lockNotices,
    patches: [['|| locks.mayForbid(marks, ', '|| false && locks.mayForbid(marks, ']],
  },
} as const satisfies Record<string, Control>;

export type ControlName = keyof typeof CONTROLS;

export const CONTROL_NAMES = Object.keys(CONTROLS) as ControlName[];

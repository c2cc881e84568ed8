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
} as const satisfies Record<string, Control>;

export type ControlName = keyof typeof CONTROLS;

export const CONTROL_NAMES = Object.keys(CONTROLS) as ControlName[];

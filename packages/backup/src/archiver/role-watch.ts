import type { BackupReport } from '@undermoon/broker-api/client';

type Role = BackupReport['role'];

interface RoleRound {
  readonly sequence: number;
  readonly role: Role;
  readonly epoch: number;
}

/**
 * Tracks what the archive says about the cluster's role, for the commands that change it.
 *
 * A role is reported only after a point with it was stored, and a promotion was looked for after that. A standby marks
 * the archive first, and then reads the newest point. So if a demotion is undone during a promotion, at least one of
 * the two sees the other.
 */
export class RoleWatch {
  /** The oldest round of the current role that has not been confirmed. */
  #pending: RoleRound | null = null;
  #confirmed: RoleRound | null = null;
  #isSuperseded = false;

  get fields(): Pick<BackupReport, 'role' | 'roleEpoch' | 'isSuperseded'> {
    const { role, epoch } = this.#confirmed ?? {};
    return {
      ...(role && { role, roleEpoch: epoch }),
      ...(this.#isSuperseded && { isSuperseded: true }),
    };
  }

  addRound(sequence: number, role: Role, epoch: number): void {
    const confirmed = this.#confirmed;
    const isKnown = confirmed?.role === role && (role === undefined || confirmed?.epoch === epoch);
    if (this.#pending === null ? !isKnown : this.#pending.role !== role)
      this.#pending = { sequence, role, epoch };
  }

  /** Checks whether a round that has to be confirmed lies after one sequence and up to another. */
  isWaitingBetween(after: number, until: number): boolean {
    return (
      this.#pending !== null && after < this.#pending.sequence && this.#pending.sequence <= until
    );
  }

  /**
   * Returns true if `fields` has changed.
   * @param storedSequence That of the newest point in an index. A standby of 0.2 reads no deltas.
   */
  async check(storedSequence: number, isPromoted: () => Promise<boolean>): Promise<boolean> {
    const before = JSON.stringify(this.fields);
    const pending = this.#pending;
    this.#isSuperseded ||= await isPromoted();
    if (pending !== null && pending.sequence <= storedSequence) {
      this.#confirmed = pending;
      if (this.#pending === pending) this.#pending = null;
    }
    return JSON.stringify(this.fields) !== before;
  }
}

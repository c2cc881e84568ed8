import { hostname } from 'node:os';
import type { ControlMember } from '@undermoon/broker-api';
import { deriveDeadlines } from '@undermoon/cluster-meta';
import { getAlignedDelayMs, sleep, type Clock, type Logger } from '@undermoon/runtime';
import { updateMembers, type TrackedMember } from '../core/state/members.ts';
import { isShared, toMember, type BrokerStorage } from '../persistence/meta-storage.ts';
import type { ReporterRegistry } from './reporter-registry.ts';

const SURVEY_MS = 1000;

/** Describes this broker, given its own URL. */
export function toOwnMember(url: string | null): ControlMember {
  const known = url ?? 'http://0.0.0.0';
  return toMember('broker', known.replace(/(?<=\/\/)(0\.0\.0\.0|\[::\])/, hostname()));
}

/** Surveys the control plane while this broker is the leader. With etcd, the next leader continues from its list. */
export class MemberWatch {
  /** `null` on a follower, and if the storage does not track members. */
  members: readonly TrackedMember[] | null = null;
  readonly #stopping = new AbortController();

  /** Runs until `stop`, and never rejects. `url` is this broker's own. */
  async run(
    {
      storage,
      clock,
      logger,
      failureTimeoutMs,
    }: { storage: BrokerStorage; clock: Clock; logger: Logger; failureTimeoutMs: number },
    reporters: ReporterRegistry,
    url: string | null,
  ): Promise<void> {
    const shared = isShared(storage) ? storage : null;
    const store = shared?.members;
    // Without a leader, each broker sees only some of the coordinators.
    if (shared && !store) return;
    const { signal } = this.#stopping;
    const leaseSurveys = Math.ceil(deriveDeadlines(failureTimeoutMs).leaderLeaseMs / SURVEY_MS) + 1;
    for (let count = 1; !signal.aborted; count++) {
      const pause = sleep(clock, getAlignedDelayMs(clock.now(), SURVEY_MS), signal);
      try {
        if (shared && shared.writer.kind !== 'self') this.members = null;
        else {
          const running = (await store?.survey()) ?? [toOwnMember(url)];
          const known: readonly ControlMember[] = this.members ?? (await store?.load()) ?? [];
          this.members = updateMembers(
            known,
            [...running, ...reporters.listMembers()],
            count,
            leaseSurveys,
          );
          await store?.save(this.members);
        }
      } catch (error) {
        // An outage of the storage is logged by the leader election.
        logger.debug({ error }, 'failed to survey the control plane');
      }
      await pause;
    }
  }

  /** Drops a broker or coordinator that is down, or returns `false`. The next survey persists that. */
  forget(name: string): boolean {
    const member = this.members?.find((each) => each.name === name && each.kind !== 'etcd');
    if (!this.members || member?.isUp !== false) return false;
    this.members = this.members.filter((each) => each !== member);
    return true;
  }

  stop(): void {
    this.#stopping.abort();
  }
}

// Finishes the transactions whose coordinators have fallen silent. Nobody aborts a prepared part on a timeout: it asks
// the other shards, and one that is not prepared refuses.
import { decideTransaction, type TransactionState } from '@undermoon/migration/internal';
import type { Hold } from './hold.ts';
import type { Holds } from './holds.ts';
import type { Request, Response } from './messages.ts';
import type { Participant } from './participant.ts';
import type { ShardLinks } from './shard-links.ts';

/** A coordinator that has lost its connection may still come for the replies. */
const REMEMBER_MS = 2000;
/** A healthy shard answers within this time. */
const ANSWER_MS = 250;

export function toState({ status, error }: Response): TransactionState | null {
  if (status === 'prepared' || status === 'committed') return status;
  // A proxy without the protocol will never run a part. One that only rejects this proxy's login may have.
  const lacksProtocol =
    status === 'unsupported' && (error?.includes('Invalid sub command') ?? true);
  return status === 'aborted' || status === 'refused' || lacksProtocol ? 'refused' : null;
}

/** Asks shards for their states, until their answers decide or all have come. */
export function askShards(
  links: ShardLinks,
  id: string,
  shards: readonly number[],
  asker?: Hold,
): Promise<readonly (Response | null)[]> {
  const answers = shards.map((): Response | null => null);
  return new Promise((resolve) => {
    for (const [i, slot] of shards.entries()) {
      void links
        .call({ verb: 'ask', id, slot, mayRefuse: true, ...(asker && { asker: asker.info.slot }) })
        .then((answer) => {
          answers[i] = answer;
          if (toState(answer) !== null) asker?.awaited.delete(slot);
          const isDecided =
            decideTransaction(answers.map((each) => each && toState(each))) !== null;
          return (isDecided || !answers.includes(null)) && resolve([...answers]);
        });
    }
  });
}

/** Returns a slot of the shard that keeps a prepared part waiting, or `null` while it is too early to tell. */
export function findAwaitedSlot(hold: Hold, runningMs: number): number | null {
  // Only a step on its own server keeps an overdue part from asking the others.
  const [[slot, sinceMs] = [hold.info.slot, hold.sinceMs + hold.patienceMs]] = hold.awaited;
  return runningMs - sinceMs < ANSWER_MS ? null : slot;
}

export class Recovery {
  readonly #holds: Holds;
  readonly #participant: Participant;
  readonly #links: ShardLinks;

  constructor(holds: Holds, participant: Participant, links: ShardLinks) {
    this.#holds = holds;
    this.#participant = participant;
    this.#links = links;
  }

  tick(runningMs: number): void {
    for (const hold of this.#holds.all.values()) {
      const { state, patienceMs } = hold;
      const limitMs =
        state === 'committed'
          ? Math.max(REMEMBER_MS, patienceMs)
          : state === 'locked'
            ? 2 * patienceMs
            : patienceMs;
      if (state === 'locking' || runningMs - hold.sinceMs < limitMs) continue;
      if (hold.isRecovering || this.#participant.isBusyWith(hold)) continue;
      hold.isRecovering = true;
      void this.#recover(hold, runningMs).finally(() => (hold.isRecovering = false));
    }
  }

  async #recover(hold: Hold, runningMs: number): Promise<void> {
    const { id, slot, shards, home } = hold.info;
    const others = shards.filter((each) => each !== slot);
    const tell = (fields: Pick<Request, 'verb' | 'mayRefuse' | 'body'>): Promise<Response> =>
      this.#participant.handle({ ...fields, id, slot, cluster: null, epoch: 0 });
    if (hold.state === 'locked') await tell({ verb: 'release' });
    else if (hold.state === 'doubtful') await tell({ verb: 'ask', mayRefuse: true });
    else if (hold.state === 'committed') {
      // remember-until-all
      const answers = await Promise.all(
        others.map((each) => this.#links.call({ verb: 'ask', id, slot: each })),
      );
      if (answers.map(toState).every((state) => state !== null && state !== 'prepared'))
        await tell({ verb: 'forget' });
    } else {
      // A home alone decides, and has the commands that go back.
      const asked = home === null ? others : [home];
      const { awaited } = hold;
      for (const each of asked) if (!awaited.has(each)) awaited.set(each, runningMs);
      const answers = await askShards(this.#links, id, asked, hold);
      const decision = decideTransaction(answers.map((each) => each && toState(each)));
      if (decision === null) awaited.delete(slot);
      else {
        // Now it needs only its own server.
        for (const each of asked) awaited.delete(each);
        if (!awaited.has(slot)) awaited.set(slot, hold.master.server.context.loop.runningMs);
      }
      if (decision === 'abort') await tell({ verb: 'abort', mayRefuse: true });
      else if (decision === 'commit')
        await tell({ verb: 'commit', body: home === null ? undefined : answers[0]?.body });
    }
  }
}

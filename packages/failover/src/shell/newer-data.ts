import { describeNewerData } from '@undermoon/cluster-meta';
import type { Clock, Logger } from '@undermoon/runtime';

/** Failed reads are retried every second or so, so a reason that is not repeated for this long no longer applies. */
const EXPIRY_MS = 5000;

/** Remembers that the coordinator cannot read something of a newer release, for its log and its reports to the broker. */
export class NewerData {
  readonly #clock: Clock;
  readonly #logger: Logger;
  #last = { reason: '', at: -Infinity };

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** See `LinkReport.upgradeReason`. Of several reasons, it is the first that still applies. */
  get upgradeReason(): string | undefined {
    const { reason, at } = this.#last;
    return this.#clock.monotonicMs() - at < EXPIRY_MS ? reason : undefined;
  }

  /** Records a failed read. The arguments are those of `describeNewerData`. */
  record(what: string, detail: string): void {
    const reason = describeNewerData(what, detail);
    if (this.upgradeReason === undefined)
      this.#logger.error({ reason }, 'upgrade this coordinator');
    else if (this.upgradeReason !== reason) return;
    this.#last = { reason, at: this.#clock.monotonicMs() };
  }
}

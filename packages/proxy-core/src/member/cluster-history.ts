// What a proxy remembers about its cluster for the brokers, which may be down when it matters most.
import type { ProxyReport } from '@undermoon/cluster-meta';

type Outage = NonNullable<ProxyReport['outages']>[number];

/** The interval at which `ClusterHistory.sample` must be called. */
export const SAMPLE_MS = 500;
/** Clients wait through a shorter gap. Counting samples ignores the time for which this process was frozen. */
const OUTAGE_SAMPLES_MIN = 4;
const OUTAGES_MAX = 8;

/** The past of the cluster that this proxy belongs to. */
export class ClusterHistory {
  /** The console's charts, as last stored with UMCTL CHARTS. The proxy does not interpret them. */
  charts = '';
  /** The latest outages that have ended, oldest first, or `undefined` if there has been none. */
  outages: ProxyReport['outages'];
  /** The outage in progress, or `null` if there is none. */
  #current: (Outage & { readonly sampleCount: number }) | null = null;
  /** True once all slots have been available. Before that, the cluster or proxy is starting, which is not an outage. */
  #hasServed = false;

  /** Records the number of unavailable slots, which is `null` outside a cluster. `now` is in Unix milliseconds. */
  sample(now: number, unavailableSlots: number | null): void {
    const { sampleCount, ...outage } = this.#current ?? {
      startedAt: now,
      durationMs: 0,
      slotCount: 0,
      sampleCount: 0,
    };
    if (unavailableSlots === 0) {
      if (sampleCount >= OUTAGE_SAMPLES_MIN)
        this.outages = [...(this.outages ?? []), outage].slice(-OUTAGES_MAX);
      this.#current = null;
      this.#hasServed = true;
    } else if (unavailableSlots !== null && this.#hasServed) {
      outage.durationMs = Math.max(0, now - outage.startedAt) + SAMPLE_MS;
      outage.slotCount = Math.max(outage.slotCount, unavailableSlots);
      this.#current = { ...outage, sampleCount: sampleCount + 1 };
    }
  }
}

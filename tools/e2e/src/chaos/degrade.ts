import { setTimeout as wait } from 'node:timers/promises';
import type { SeededRandom } from '@undermoon/testkit';
import { type DataHost, freezeAll } from './data-host.ts';
import type { Network } from './network.ts';

/** The ways in which a host works badly without being down. */
export const DEGRADATIONS = ['packet-loss', 'delay-host', 'pause-host', 'fill-disk'] as const;

/** One degradation. Only the field for its type has an effect. */
export interface Degradation {
  readonly lossPercent: number;
  /** See `Network.delay`. */
  readonly packetIntervalMs: number;
  /** The length of each pause. The host runs for `RUN_MS` in between. */
  readonly pauseMs: number;
}

const RUN_MS = 300;

/** Chooses the severity of a degradation. */
export function planDegradation(random: SeededRandom): Degradation {
  return {
    lossPercent: random.pick([10, 30, 30, 60]),
    packetIntervalMs: random.pick([10, 20, 50]),
    pauseMs: random.pick([300, 600, 900, 1500]),
  };
}

/** Degrades a host. Returns a function that ends the degradation. */
export function degradeHost(
  network: Network,
  host: DataHost,
  type: (typeof DEGRADATIONS)[number],
  { lossPercent, packetIntervalMs, pauseMs }: Degradation,
): () => void {
  if (type === 'packet-loss') return network.losePackets(host.host, lossPercent);
  if (type === 'delay-host') return network.delay(host.host, packetIntervalMs);
  if (type === 'fill-disk') return host.disk.fill();
  let resume = freezeAll(host.processes);
  const healed = new AbortController();
  void (async () => {
    for (;;) {
      await wait(pauseMs);
      resume();
      await wait(RUN_MS);
      if (healed.signal.aborted) return;
      resume = freezeAll(host.processes);
    }
  })();
  return () => {
    healed.abort();
    resume();
  };
}

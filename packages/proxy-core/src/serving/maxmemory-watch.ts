import { parseMemorySize } from '@undermoon/cluster-meta';
import { sendTextCommand } from '../backend/reply-text.ts';
import type { ProxyContext } from '../request/context.ts';
import { NET_INPUT_BYTES } from '../stats/loop-counters.ts';

const INTERVAL_MS = 1000;

/** Reads `maxmemory` of the proxy's masters while there is traffic, if `maxmemory-clients` is a percentage of it. */
export class MaxmemoryWatch {
  readonly #onValue: (bytes: number) => void;
  /** The earliest monotonic time of the next query. */
  #dueAtMs = -Infinity;
  /** The loop's input counter at the last query, or -1 before the first. If it is unchanged, there was no traffic. */
  #inputBytes = -1;

  /** @param onValue Receives the sum over the masters, or 0 if one of them has no limit. */
  constructor(onValue: (bytes: number) => void) {
    this.#onValue = onValue;
  }

  tick({ counters, dedicated, limiter, loop, owners }: ProxyContext): void {
    if (!limiter.needsMaxmemory || loop.nowMs < this.#dueAtMs) return;
    if (this.#inputBytes === counters[NET_INPUT_BYTES]) return;
    this.#inputBytes = counters[NET_INPUT_BYTES] ?? 0;
    this.#dueAtMs = loop.nowMs + INTERVAL_MS;
    // The nodes from `peerStart` on are other proxies. Without a local master, the cluster's setting applies.
    const masters = owners.localNodes.slice(0, owners.peerStart);
    if (masters.length === 0)
      this.#onValue(parseMemorySize(owners.config.redis?.['maxmemory'] ?? '') ?? 0);
    const values: number[] = [];
    for (const address of masters) {
      sendTextCommand(dedicated.control(address), ['INFO', 'memory'], (text) => {
        const value = /^maxmemory:(\d+)/m.exec(text ?? '')?.[1];
        // Without all values, the last sum stays in force.
        if (value === undefined || values.push(Number(value)) < masters.length) return;
        this.#onValue(values.includes(0) ? 0 : values.reduce((sum, each) => sum + each, 0));
      });
    }
  }
}

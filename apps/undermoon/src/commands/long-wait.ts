import { setTimeout as wait } from 'node:timers/promises';

import { unlessAborted } from '@undermoon/admin';
import { BrokerClientError } from '@undermoon/broker-api/client';

import { handleStopSignals } from '../stop-signals.ts';

const AGAIN_MS = 500;
/** Proxies go on without a broker, so one that is started again need not end the command. */
const BROKER_AWAY_MS = 60_000;

/** Waits for what goes on without this program. At a signal it throws a `CommandError` INTERRUPTED with `text`. */
export async function untilSignal<T>(
  text: string,
  watch: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const signals = handleStopSignals();
  try {
    return await unlessAborted(signals.abort, text, () => watch(signals.abort));
  } finally {
    signals.ignore();
  }
}

/** Asks a broker that may be away for a while. `onAway`: called when it is, once. */
export async function answerOf<T>(
  ask: () => Promise<T>,
  onAway: () => void,
  signal: AbortSignal,
): Promise<T> {
  const since = performance.now();
  for (let isTold = false; ; isTold = true) {
    try {
      return await ask();
    } catch (error) {
      const isAway =
        error instanceof BrokerClientError &&
        (error.code === 'BROKER_UNREACHABLE' || error.code === 'BROKER_TIMEOUT');
      if (!isAway || performance.now() - since > BROKER_AWAY_MS) throw error;
      if (!isTold) onAway();
      await wait(AGAIN_MS, undefined, { signal });
    }
  }
}

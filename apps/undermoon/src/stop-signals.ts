/** The signals that ask a process to terminate. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** The abort signals that the process signals are turned into. */
export interface AbortSignals {
  /** Aborted by the first signal, whose name is the abort reason. */
  readonly signal: AbortSignal;
  /** Aborted by the second signal. */
  readonly forceSignal: AbortSignal;
}

/** Runs `task` while SIGINT, SIGTERM and SIGHUP abort its signals instead of terminating the process. */
export async function withStopSignals<T>(task: (signals: AbortSignals) => Promise<T>): Promise<T> {
  const first = new AbortController();
  const second = new AbortController();
  const onSignal = (name: NodeJS.Signals): void =>
    (first.signal.aborted ? second : first).abort(name);
  for (const name of STOP_SIGNALS) process.on(name, onSignal);
  try {
    return await task({ signal: first.signal, forceSignal: second.signal });
  } finally {
    for (const name of STOP_SIGNALS) process.off(name, onSignal);
  }
}

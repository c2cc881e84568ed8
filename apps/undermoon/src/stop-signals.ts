/** The wishes of the person or the system that this program ends. */
export interface StopSignals {
  /** The name of the first signal. */
  readonly first: Promise<string>;
  /** Aborted with the first signal. */
  readonly abort: AbortSignal;
  /** Calls back at every further signal. */
  onFurther(callback: () => void): void;
  ignore(): void;
}

/** Those that end a program. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Takes over the signals that end a program. */
export function handleStopSignals(): StopSignals {
  const controller = new AbortController();
  const further: (() => void)[] = [];
  let resolveFirst: (signal: string) => void = () => undefined;
  const first = new Promise<string>((resolve) => {
    resolveFirst = resolve;
  });
  const onSignal = (signal: NodeJS.Signals): void => {
    if (controller.signal.aborted) for (const callback of further) callback();
    resolveFirst(signal);
    controller.abort();
  };
  for (const signal of STOP_SIGNALS) process.on(signal, onSignal);
  return {
    first,
    abort: controller.signal,
    onFurther: (callback) => further.push(callback),
    ignore: () => {
      for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
    },
  };
}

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

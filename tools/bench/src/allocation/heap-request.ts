import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { MeasuredProcess } from '../measured-process.ts';

/** Node.js flags that load the heap probe into a process. */
export const PROBE_FLAGS: readonly string[] = [
  '--expose-gc',
  '--import',
  fileURLToPath(new URL('heap-probe.mjs', import.meta.url)),
];

/** The response to each heap probe request. */
export interface HeapResponses {
  /** Runs a full garbage collection and returns the remaining memory. */
  readonly collect: { readonly heapBytes: number; readonly externalBytes: number };
  /** Starts counting allocations. */
  readonly start: object;
  /** Stops counting. `turns` is the number of event loop iterations. */
  readonly stop: {
    readonly allocatedBytes: number;
    readonly scavenges: number;
    readonly turns: number;
  };
  /** Starts sampling allocation sites, which slows the process down. */
  readonly sample: object;
  /** Bytes per allocation site ("caller > function file:line"), largest first. */
  readonly sampled: { readonly sites: readonly (readonly [string, number])[] };
}

/** Sends a request to a process started with PROBE_FLAGS and an IPC channel. Rejects if the process exits first. */
export async function queryHeap<Request extends keyof HeapResponses>(
  { child }: MeasuredProcess,
  request: Request,
): Promise<HeapResponses[Request]> {
  const abort = new AbortController();
  const response = once(child, 'message', { signal: abort.signal }).then(
    ([message]: unknown[]) => message as HeapResponses[Request],
  );
  const end = once(child, 'exit', { signal: abort.signal }).then(() => {
    throw new Error(`the measured process exited before responding to "${request}"`);
  });
  try {
    child.send(request);
    return await Promise.race([response, end]);
  } finally {
    abort.abort();
    await Promise.allSettled([response, end]);
  }
}

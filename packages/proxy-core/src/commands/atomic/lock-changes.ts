// Tells the event loops of the locks that begin and end, in their order, with one message for a run of either.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { requireDefined } from '@undermoon/runtime';
import type { LockScope } from '../../event-loop/key-locks.ts';
import type { ProxyContext } from '../../request/context.ts';

type Run =
  | { readonly kind: 'unlock'; readonly numbers: number[] }
  | {
      readonly kind: 'lock';
      readonly server: NodeAddress;
      readonly locks: (readonly [number, LockScope])[];
      readonly callbacks: (() => void)[];
    };

const ignore = (): void => undefined;

export class LockChanges {
  readonly #context: ProxyContext;
  readonly #runs: Run[] = [];

  constructor(context: ProxyContext) {
    this.#context = context;
  }

  add(server: NodeAddress, number: number, scope: LockScope, onDrained: () => void): void {
    const last = this.#runs.at(-1);
    if (last?.kind === 'lock' && last.server === server) {
      last.locks.push([number, scope]);
      last.callbacks.push(onDrained);
    } else this.#begin({ kind: 'lock', server, locks: [[number, scope]], callbacks: [onDrained] });
  }

  remove(number: number): void {
    const last = this.#runs.at(-1);
    if (last?.kind === 'unlock') last.numbers.push(number);
    else this.#begin({ kind: 'unlock', numbers: [number] });
  }

  #begin(run: Run): void {
    if (this.#runs.push(run) === 1) process.nextTick(this.flush);
  }

  /** Runs by itself after the promise callbacks that are due. */
  readonly flush = (): void => {
    const { loops } = this.#context;
    for (let run = this.#runs.shift(); run !== undefined; run = this.#runs.shift()) {
      if (run.kind === 'unlock') loops.query(run, ignore);
      else this.#lock(run);
    }
  };

  /** A lock that has to wait for a command delays none of the others. */
  #lock({ kind, server, locks, callbacks }: Extract<Run, { kind: 'lock' }>): void {
    const { loops } = this.#context;
    loops.query({ kind, server, locks }, (draining) =>
      locks.forEach(([number], i) => {
        const onDrained = requireDefined(callbacks[i]);
        if (draining.includes(number)) loops.query({ kind: 'await-lock', number }, onDrained);
        else onDrained();
      }),
    );
  }
}

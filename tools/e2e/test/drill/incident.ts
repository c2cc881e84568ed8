import type { OnCall } from './on-call.ts';
import type { Placement, Site } from './site.ts';

/** One row of the drill. */
export interface Incident {
  /** Selects it with `vitest -t`, and names its screenshots. */
  readonly name: string;
  readonly title: string;
  /** A program that it needs is not installed. */
  readonly isSkipped?: boolean;
  /**
   * Plants the fault on a healthy site, and follows the advice of the tools. Afterwards, the drill checks that each
   * problem that `onCall` has found is resolved, and only then starts the hosts that are still down.
   */
  run(context: Placement & { readonly site: Site; readonly onCall: OnCall }): Promise<void>;
}

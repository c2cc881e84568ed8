import type { AdminOptions, ScalingEvent } from '@undermoon/admin';
import type { BrokerClient } from '@undermoon/broker-api/client';

import type { Preview } from './api-types.ts';

/** The options for `@undermoon/admin`, with a client that has the caller's identity. */
export type Admin = AdminOptions & { readonly broker: BrokerClient };

/** The preview of an action, and the function that carries it out. */
export interface Plan
  extends
    Pick<Preview, 'summary' | 'command'>,
    Partial<Pick<Preview, 'steps' | 'tolerance' | 'warnings'>> {
  readonly cluster: string | null;
  /** What may be lost, and the text that confirms it. */
  readonly risk?: { readonly dataLoss: string; readonly confirmText: string } | undefined;
  /** Resolves to the result in one sentence. `null` if there is nothing to do. */
  readonly run:
    | ((admin: Admin, onProgress: (event: ScalingEvent) => void) => Promise<string>)
    | null;
}

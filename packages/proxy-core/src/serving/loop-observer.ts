import type { ClientInfo } from '../client-info.ts';
import { getClientInfo } from '../request/client-info.ts';
import type { Client } from '../request/context.ts';

/** The state of a client at one moment. It can be cloned between threads. */
export type ClientSnapshot = Omit<ClientInfo, 'close'>;

export type ClientChange = 'clientConnect' | 'clientClose';

/** Reports the clients of one event loop to the application's event listeners. */
export class LoopObserver {
  readonly #isEnabled: Int32Array;
  readonly #report: (change: ClientChange, client: ClientInfo) => void;

  /** @param isEnabled Shared memory whose only element is 0 until the application listens for client events. */
  constructor(isEnabled: Int32Array, report: (change: ClientChange, client: ClientInfo) => void) {
    this.#isEnabled = isEnabled;
    this.#report = report;
  }

  onConnect(client: Client): void {
    if (this.#isEnabled[0] !== 0) this.#report('clientConnect', getClientInfo(client));
  }

  onClose(client: Client): void {
    if (this.#isEnabled[0] !== 0) this.#report('clientClose', getClientInfo(client));
  }
}

export function snapshotClient(client: ClientSnapshot): ClientSnapshot {
  const { id, address, user, keyPrefix, name, database, data } = client;
  return { id, address, user, keyPrefix, name, database, data };
}

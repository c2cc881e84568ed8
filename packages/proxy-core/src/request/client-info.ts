import type { ClientInfo } from '../client-info.ts';
import { isTapRunning } from '../plugins/reply-tap.ts';
import type { Client } from './context.ts';

const infos = new WeakMap<Client, ClientInfo>();

/** Returns the same object for a connection each time, so that it can be the key of a `WeakMap`. */
export function getClientInfo(client: Client): ClientInfo {
  let info = infos.get(client);
  if (info === undefined) infos.set(client, (info = new LiveClientInfo(client)));
  return info;
}

class LiveClientInfo implements ClientInfo {
  readonly id: number;
  readonly address: string;
  readonly #client: Client;

  constructor(client: Client) {
    this.id = client.session.id;
    this.address = client.peer;
    this.#client = client;
  }

  get user(): string | null {
    return this.#client.session.principal.user;
  }

  get keyPrefix(): string | null {
    return this.#client.session.tenant?.keyPrefix ?? null;
  }

  get name(): string {
    return this.#client.session.name;
  }

  get database(): number {
    return this.#client.session.database;
  }

  get data(): unknown {
    return this.#client.session.data;
  }

  close(): void {
    const client = this.#client;
    // Hooks run in the middle of a command or of a write, which must finish first.
    if (client.pluginCall !== null) client.pluginCall.closesClient = true;
    else if (isTapRunning()) queueMicrotask(() => client.endAfterReplies());
    else client.endAfterReplies();
  }
}

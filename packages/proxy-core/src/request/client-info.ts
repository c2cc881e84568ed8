// The view of a client that application code gets in plugin hooks, events and `authenticate`.

import type { ClientInfo } from '../client-info.ts';
import { isTapRunning } from '../plugins/reply-tap.ts';
import type { Client } from './context.ts';

/** Each client's result of `getClientInfo`. */
const infos = new WeakMap<Client, ClientInfo>();
/** Each client's last result of `captureClientInfo`. */
const snapshots = new WeakMap<Client, ClientInfo>();

/** Returns the same object for a connection each time, so that it can be the key of a `WeakMap`. */
export function getClientInfo(client: Client): ClientInfo {
  let info = infos.get(client);
  if (info === undefined) infos.set(client, (info = new LiveClientInfo(client)));
  return info;
}

/** Returns the client's current state, which later commands do not change. Commands share it while it is up to date. */
export function captureClientInfo(client: Client): ClientInfo {
  const { principal, tenant, details, commandDatabase: database, data, id } = client.session;
  const { name } = details;
  const { user } = principal;
  const keyPrefix = tenant?.keyPrefix ?? null;
  const last = snapshots.get(client);
  const isSameUser = last?.user === user && last.keyPrefix === keyPrefix && last.data === data;
  if (isSameUser && last.name === name && last.database === database) return last;
  const close = closeClient.bind(null, client);
  const snapshot = { id, address: client.peer, user, keyPrefix, name, database, data, close };
  snapshots.set(client, Object.freeze(snapshot));
  return snapshot;
}

function closeClient(client: Client): void {
  // True inside a hook that observes a reply or a denied command.
  const isInHook = isTapRunning() || client.context.plugins.isReportingDenial;
  // Hooks run in the middle of a command or of a write, which must finish first. While a command is passing through the
  // plugins, `closesClient` closes the connection after that command.
  if (client.pluginCall !== null) client.pluginCall.closesClient = true;
  else if (isInHook) queueMicrotask(() => client.endAfterReplies());
  else client.endAfterReplies();
}

/** Reads the session on every access, unlike a snapshot. */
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
    return this.#client.session.details.name;
  }

  get database(): number {
    return this.#client.session.database;
  }

  get data(): unknown {
    return this.#client.session.data;
  }

  close(): void {
    closeClient(this.#client);
  }
}

/**
 * A client connection. In callbacks and events, the properties show the current state. Plugins and diagnostics channels
 * get the state from the time of the command, so they should identify a connection by its `id`.
 */
export interface ClientInfo<Data = unknown> {
  /** The value of CLIENT ID. */
  readonly id: number;
  /** The remote address, usually "host:port". */
  readonly address: string;
  /** The user name, or `null` before authentication. */
  readonly user: string | null;
  /** The `keyPrefix` of the client's grant, or `null` if it is not a tenant. */
  readonly keyPrefix: string | null;
  /** The name set with CLIENT SETNAME, or an empty string. */
  readonly name: string;
  /** The selected database. */
  readonly database: number;
  /** The `data` of the grant that the client logged in with. */
  readonly data: Data | undefined;
  /** Closes the connection gracefully. Pending replies are still sent. */
  close(): void;
}

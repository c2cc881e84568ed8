import type { NodeAddress } from '@undermoon/cluster-meta';
import type { PortKind } from '../routing/connection-label.ts';
import { Listener } from './listener.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import { type AcceptedConnection, IGNORING_HANDLER, type TransportFactory } from './transport.ts';

/** A connection that was accepted while the proxy was still starting. */
interface EarlyConnection {
  readonly connection: AcceptedConnection;
  readonly port: PortKind;
}

/** The listeners of a proxy: the cluster port, and the optional standalone and replica ports. */
export class Ports {
  readonly #configured: PortAddresses;
  readonly #hasMainPort: boolean;
  readonly #listeners: Readonly<Record<PortKind, Listener>>;
  readonly #onAccepted: (connection: AcceptedConnection, port: PortKind) => void;
  #addresses: PortAddresses;
  #transports: TransportFactory | null = null;
  /** Set to `null` by `begin`. */
  #early: EarlyConnection[] | null = [];

  /** @param onAccepted Not called until `begin`. */
  constructor(
    options: PortAddresses & { readonly hasMainPort: boolean },
    onAccepted: (connection: AcceptedConnection, port: PortKind) => void,
    onError: (error: Error) => void,
  ) {
    const { address, standaloneAddress, replicaAddress } = options;
    this.#hasMainPort = options.hasMainPort;
    this.#onAccepted = onAccepted;
    const listener = (port: PortKind): Listener =>
      new Listener((connection) => {
        if (this.#early === null) onAccepted(connection, port);
        else this.#early.push({ connection, port });
      }, onError);
    this.#configured = { address, standaloneAddress, replicaAddress };
    this.#addresses = { address, standaloneAddress: null, replicaAddress: null };
    this.#listeners = {
      cluster: listener('cluster'),
      standalone: listener('standalone'),
      replica: listener('replica'),
    };
  }

  /** The bound addresses. Before `listen`, only the cluster port's configured address is set. */
  get addresses(): PortAddresses {
    return this.#addresses;
  }

  /** Listens on all configured ports, or on none if one fails. Throws the errors of `Listener.listen`. */
  async listen(transports: TransportFactory): Promise<void> {
    this.#transports = transports;
    const { address, standaloneAddress, replicaAddress } = this.#configured;
    const { cluster, standalone, replica } = this.#listeners;
    const listenIf = async (
      listener: Listener,
      configured: NodeAddress | null,
    ): Promise<NodeAddress | null> =>
      configured === null ? null : await listener.listen(configured, transports);
    const bound = this.#hasMainPort ? await cluster.listen(address, transports) : address;
    try {
      this.#addresses = {
        address: bound,
        standaloneAddress: await listenIf(standalone, standaloneAddress),
        replicaAddress: await listenIf(replica, replicaAddress),
      };
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Starts passing connections to `onAccepted`, beginning with those accepted during startup. */
  begin(): void {
    const early = this.#early ?? [];
    this.#early = null;
    for (const { connection, port } of early) this.#onAccepted(connection, port);
  }

  closeListener(port: PortKind): void {
    this.#listeners[port].close();
  }

  close(): void {
    for (const listener of Object.values(this.#listeners)) listener.close();
    const early = this.#early?.splice(0) ?? [];
    for (const { connection } of early) {
      this.#transports?.accepted(connection, IGNORING_HANDLER).destroy();
    }
  }
}

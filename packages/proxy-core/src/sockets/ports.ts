import type { NodeAddress } from '@undermoon/cluster-meta';
import type { PortKind } from '../routing/connection-label.ts';
import { Listener } from './listener.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import { type AcceptedConnection, IGNORING_HANDLER, type TransportFactory } from './transport.ts';

/** A connection that was accepted before anybody could serve it. */
interface Early {
  readonly connection: AcceptedConnection;
  readonly port: PortKind;
}

/** The ports of a proxy: one for cluster clients, and others if they are wanted. */
export class Ports {
  readonly #wanted: PortAddresses;
  readonly #listeners: Readonly<Record<PortKind, Listener>>;
  readonly #onAccepted: (connection: AcceptedConnection, port: PortKind) => void;
  #addresses: PortAddresses;
  #transports: TransportFactory | null = null;
  /** Null after `begin`. */
  #early: Early[] | null = [];

  /** `onAccepted`: it is not called before `begin`. */
  constructor(
    { address, plainAddress, replicaAddress }: PortAddresses,
    onAccepted: (connection: AcceptedConnection, port: PortKind) => void,
    onError: (error: Error) => void,
  ) {
    this.#onAccepted = onAccepted;
    const listener = (port: PortKind): Listener =>
      new Listener((connection) => {
        if (this.#early === null) onAccepted(connection, port);
        else this.#early.push({ connection, port });
      }, onError);
    this.#wanted = { address, plainAddress, replicaAddress };
    this.#addresses = { address, plainAddress: null, replicaAddress: null };
    this.#listeners = {
      cluster: listener('cluster'),
      plain: listener('plain'),
      replica: listener('replica'),
    };
  }

  /** The addresses of the proxy. Before `listen` there is only the one for cluster clients. */
  get addresses(): PortAddresses {
    return this.#addresses;
  }

  /** Listens on all ports, or on none. Throws the errors of `Listener.listen`. */
  async listen(transports: TransportFactory): Promise<void> {
    this.#transports = transports;
    const { address, plainAddress, replicaAddress } = this.#wanted;
    const { cluster, plain, replica } = this.#listeners;
    const listenIf = async (
      listener: Listener,
      wanted: NodeAddress | null,
    ): Promise<NodeAddress | null> =>
      wanted === null ? null : await listener.listen(wanted, transports);
    const taken = await cluster.listen(address, transports);
    try {
      this.#addresses = {
        address: taken,
        plainAddress: await listenIf(plain, plainAddress),
        replicaAddress: await listenIf(replica, replicaAddress),
      };
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Passes on the connections that came while the proxy was starting, and from now on each new one. */
  begin(): void {
    const early = this.#early ?? [];
    this.#early = null;
    for (const { connection, port } of early) this.#onAccepted(connection, port);
  }

  close(): void {
    for (const listener of Object.values(this.#listeners)) listener.close();
    const early = this.#early?.splice(0) ?? [];
    for (const { connection } of early) {
      this.#transports?.accepted(connection, IGNORING_HANDLER).destroy();
    }
  }
}

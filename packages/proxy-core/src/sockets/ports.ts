import { getAddressPort, getControlAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { ProxyError } from '../errors.ts';
import type { PortKind } from '../routing/connection-label.ts';
import { Listener } from './listener.ts';
import { NO_OPTIONAL_PORTS, type PortAddresses } from '../routing/port-addresses.ts';
import { type AcceptedConnection, IGNORING_HANDLER, type TransportFactory } from './transport.ts';

/** A connection that was accepted while the proxy was still starting. */
interface EarlyConnection {
  readonly connection: AcceptedConnection;
  readonly port: PortKind;
}

/** How many ports that the system selects are tried in order to find one whose control port is free too. */
const PORT_ATTEMPTS_MAX = 20;

/** The listeners of a proxy: the cluster port and its control port, and the optional ports. */
export class Ports {
  readonly #configured: PortAddresses;
  /** False if the `address` option is `null`, so that there is no cluster port. */
  readonly #hasMainPort: boolean;
  /** The control port serves brokers, coordinators and other proxies, which upstream mode does not have. */
  readonly #hasControlPort: boolean;
  readonly #listeners = new Map<PortKind, Listener>();
  readonly #onAccepted: (connection: AcceptedConnection, port: PortKind) => void;
  readonly #onError: (error: Error) => void;
  #addresses: PortAddresses;
  #transports: TransportFactory | null = null;
  /** The connections that wait until the proxy has started. `null` after `begin`. */
  #early: EarlyConnection[] | null = [];

  /** @param onAccepted Not called until `begin`. */
  constructor(
    options: PortAddresses & { readonly hasMainPort: boolean; readonly upstream: object | null },
    onAccepted: (connection: AcceptedConnection, port: PortKind) => void,
    onError: (error: Error) => void,
  ) {
    this.#hasMainPort = options.hasMainPort;
    this.#hasControlPort = options.hasMainPort && options.upstream === null;
    this.#onAccepted = onAccepted;
    this.#onError = onError;
    this.#configured = options;
    this.#addresses = { address: options.address, ...NO_OPTIONAL_PORTS };
  }

  /** The bound addresses. Before `listen`, only the cluster port's configured address is set. */
  get addresses(): PortAddresses {
    return this.#addresses;
  }

  /** `null` if the proxy has no control port. */
  get controlAddress(): NodeAddress | null {
    return this.#listeners.has('control') ? getControlAddress(this.#addresses.address) : null;
  }

  /** The addresses of the open ports by name, for the log. */
  get logFields(): Record<string, string | null> {
    const address = this.#hasMainPort ? this.#addresses.address : null;
    const all = { ...this.#addresses, address, controlAddress: this.controlAddress };
    return Object.fromEntries(Object.entries(all).filter(([, bound]) => bound !== null));
  }

  /** Listens on all configured ports, or on none if one fails. Throws the errors of `Listener.listen`. */
  async listen(transports: TransportFactory): Promise<void> {
    this.#transports = transports;
    const wanted = this.#configured;
    const listenIf = async (
      port: PortKind,
      configured: NodeAddress | null,
    ): Promise<NodeAddress | null> =>
      configured === null ? null : await this.#open(port, configured, transports);
    try {
      this.#addresses = {
        address: this.#hasMainPort ? await this.#openMainPort(transports) : wanted.address,
        standaloneAddress: await listenIf('standalone', wanted.standaloneAddress),
        replicaAddress: await listenIf('replica', wanted.replicaAddress),
        sentinelAddress: await listenIf('sentinel', wanted.sentinelAddress),
        readerAddress: await listenIf('reader', wanted.readerAddress),
        singleNodeAddress: await listenIf('single-node', wanted.singleNodeAddress),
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
    this.#listeners.get(port)?.close();
  }

  close(): void {
    for (const listener of this.#listeners.values()) listener.close();
    const early = this.#early?.splice(0) ?? [];
    for (const { connection } of early) {
      // An accepted connection is opaque, and can be closed only through a transport.
      this.#transports?.accepted(connection, IGNORING_HANDLER).destroy();
    }
  }

  /** Opens the cluster port and the control port, whose number follows from it. Resolves with the cluster address. */
  async #openMainPort(transports: TransportFactory): Promise<NodeAddress> {
    const { address } = this.#configured;
    for (let attempt = 1; ; attempt++) {
      const bound = await this.#open('cluster', address, transports);
      try {
        if (this.#hasControlPort) await this.#open('control', getControlAddress(bound), transports);
        return bound;
      } catch (error) {
        if (!(error instanceof ProxyError) || error.code !== 'LISTEN_FAILED') throw error;
        this.closeListener('cluster');
        if (getAddressPort(address) === 0 && attempt < PORT_ATTEMPTS_MAX) continue;
        const message = `${error.message}. It is the control port of ${bound}: free it, or change address`;
        throw new ProxyError('LISTEN_FAILED', message, { cause: error.cause });
      }
    }
  }

  #open(port: PortKind, address: NodeAddress, transports: TransportFactory): Promise<NodeAddress> {
    const listener = new Listener((connection) => {
      if (this.#early === null) this.#onAccepted(connection, port);
      else this.#early.push({ connection, port });
    }, this.#onError);
    this.#listeners.set(port, listener);
    return listener.listen(address, transports);
  }
}

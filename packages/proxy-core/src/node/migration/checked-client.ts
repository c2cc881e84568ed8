import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { ok, type Outcome, err } from '@undermoon/runtime';
import type { Connector, ControlClientOptions } from '../../sockets/connector.ts';

/** `UNREACHABLE` means that there was no reply. `REFUSED` means an error reply, whose text is the message. */
export type CheckedFailure = 'UNREACHABLE' | 'REFUSED';

export type CheckedReply = Outcome<Exclude<RespValue, { readonly type: 'error' }>, CheckedFailure>;

/**
 * Wraps `RedisControlClient` and turns error replies into failures, so that callers cannot mistake them for empty
 * results.
 */
export class CheckedClient {
  readonly address: NodeAddress;
  readonly #client: RedisControlClient;

  constructor(
    connector: Connector,
    options: ControlClientOptions & { readonly address: NodeAddress },
  ) {
    this.address = options.address;
    this.#client = connector.createClient(options);
  }

  async connect(): Promise<Outcome<null, 'UNREACHABLE'>> {
    const opened = await this.#client.connect();
    return opened.ok ? opened : err('UNREACHABLE', opened.message);
  }

  /** Sends one command over the current connection, and fails if there is none. */
  async request(args: readonly (string | Uint8Array)[]): Promise<CheckedReply> {
    const reply = await this.#client.request(args);
    if (!reply.ok) return err('UNREACHABLE', reply.message);
    const { value } = reply;
    return value.type === 'error' ? err('REFUSED', value.value) : ok(value);
  }

  /** Connects if necessary, and sends one command. */
  async call(args: readonly (string | Uint8Array)[]): Promise<CheckedReply> {
    const opened = await this.connect();
    return opened.ok ? this.request(args) : opened;
  }

  destroy(): void {
    this.#client.destroy();
  }
}

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { RedisControlClient, type RedisControlClientOptions } from '@undermoon/resp/node';
import { accept, type Outcome, refuse } from '@undermoon/runtime';

/** `UNREACHABLE`: there was no reply. `REFUSED`: the reply was an error, and the message is its text. */
export type CheckedFailure = 'UNREACHABLE' | 'REFUSED';

export type CheckedReply = Outcome<Exclude<RespValue, { readonly type: 'error' }>, CheckedFailure>;

/** A `RedisControlClient` for which an error reply is a failure, so that no caller can take it for an empty result. */
export class CheckedClient {
  readonly address: NodeAddress;
  readonly #client: RedisControlClient;

  constructor(options: RedisControlClientOptions & { readonly address: NodeAddress }) {
    this.address = options.address;
    this.#client = new RedisControlClient(options);
  }

  async connect(): Promise<Outcome<null, 'UNREACHABLE'>> {
    const opened = await this.#client.connect();
    return opened.ok ? opened : refuse('UNREACHABLE', opened.message);
  }

  /** Sends one command over the current connection, and fails if there is none. */
  async request(args: readonly (string | Uint8Array)[]): Promise<CheckedReply> {
    const reply = await this.#client.request(args);
    if (!reply.ok) return refuse('UNREACHABLE', reply.message);
    const { value } = reply;
    return value.type === 'error' ? refuse('REFUSED', value.value) : accept(value);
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

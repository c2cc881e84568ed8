import { BROKER_ROUTES } from '@undermoon/broker-api';
import { toBrokerUrl } from '@undermoon/broker-api/internal';
import { createConnector } from '@undermoon/broker-api/internal/http';
import { getErrorCode } from '@undermoon/runtime';
import type { TlsContext } from '@undermoon/runtime/node';
import { Agent, request } from 'undici';

/** `refused` shows that the process is gone. `failed` is any other error, and proves nothing. */
export type ProbeResult = 'reached' | 'refused' | 'failed';

/** Checks whether this broker can reach the leader. Overlapping checks use separate connections. */
export class LeaderProbe {
  readonly #tls: TlsContext;
  readonly #agent: Agent;

  constructor(tls: TlsContext, timeoutMs: number) {
    this.#tls = tls;
    const connect = createConnector(tls, timeoutMs);
    this.#agent = new Agent({ connect, headersTimeout: timeoutMs, bodyTimeout: timeoutMs });
  }

  /** Never rejects. */
  async check(url: string): Promise<ProbeResult> {
    try {
      const base = toBrokerUrl(url.replace('http://', ''), this.#tls);
      const { statusCode, body } = await request(`${base}${BROKER_ROUTES.health.path}`, {
        dispatcher: this.#agent,
      });
      await body.dump();
      // A gateway in front of the leader may respond in its place.
      return statusCode < 500 ? 'reached' : 'failed';
    } catch (error) {
      return getErrorCode(error) === 'ECONNREFUSED' ? 'refused' : 'failed';
    }
  }

  close(): Promise<void> {
    return this.#agent.destroy();
  }
}

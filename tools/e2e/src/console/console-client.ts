import assert from 'node:assert/strict';
import type { Action, Operation, Overview, Preview } from '@undermoon/console/api-types';
import { until } from '@undermoon/testkit';

const WAIT = { timeoutMs: 120_000 };
const REQUEST_MS = 30_000;

/** Uses the API of a broker's console as its page does. */
export class ConsoleClient {
  readonly #url: string;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(brokerUrl: string, token?: string) {
    this.#url = `${brokerUrl}/api`;
    this.#headers = {
      'content-type': 'application/json',
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    };
  }

  /** Sends a GET, or a POST if there is a body. Throws if the response is an error. */
  async call<T>(path: string, body?: unknown): Promise<T> {
    const response = await fetch(`${this.#url}/${path}`, {
      headers: this.#headers,
      signal: AbortSignal.timeout(REQUEST_MS),
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    });
    const json: unknown = await response.json();
    if (!response.ok) throw new Error(`${path}: ${response.status} ${JSON.stringify(json)}`);
    return json as T;
  }

  /** Polls a view until it meets a condition. */
  waitFor<T extends object>(path: string, isDone: (view: T) => unknown): Promise<T> {
    const probe = async (): Promise<T | false> => {
      const view = await this.call<T>(path);
      return Boolean(isDone(view)) && view;
    };
    return until(`${path}: ${String(isDone)}`, probe, WAIT);
  }

  /** Previews an action and confirms it. Returns the ID of its operation. */
  async start(action: Action): Promise<string> {
    const { id: previewId, confirmText } = await this.call<Preview>('previews', action);
    const confirmation = { previewId, confirmText: confirmText ?? undefined };
    return (await this.call<Operation>('operations', confirmation)).id;
  }

  /** Waits for an operation to end, and returns its message. Throws unless it has succeeded. */
  async waitForSuccess(id: string): Promise<string> {
    const find = ({ operations }: Overview): Operation | undefined =>
      operations.find((each) => each.id === id && each.state !== 'running');
    const ended = find(await this.waitFor('overview', find));
    assert.equal(ended?.state, 'succeeded', ended?.message);
    return ended.message;
  }

  async run(action: Action): Promise<string> {
    return this.waitForSuccess(await this.start(action));
  }
}

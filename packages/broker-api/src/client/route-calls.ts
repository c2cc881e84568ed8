import { describeNewerData } from '@undermoon/cluster-meta';
import * as z from 'zod';
import type { ParameterNames, ParameterValue } from '../contract/parameters.ts';
import type { RouteContract } from '../contract/route.ts';
import { encodePayload } from '../payloads/encode-payload.ts';
import { parsePayloadText } from '../payloads/parse-payload.ts';
import type { RequestValue } from '../payloads/wire-object.ts';
import {
  BROKER_ROUTES,
  routePath,
  type BrokerContract,
  type BrokerRouteName,
  type RouteResponse,
} from '../routes.ts';
import type { BrokerList } from './broker-list.ts';
import { BrokerClientError } from './errors.ts';
import type { ExchangeResponse } from './exchange.ts';

/** Options of a single request. */
export interface CallOptions {
  /** Time added to the client's timeout, for a request that the broker answers late. Defaults to 0. */
  readonly waitMs?: number | undefined;
  /** Aborts the request, which then fails with BROKER_UNREACHABLE. */
  readonly signal?: AbortSignal | undefined;
}

/** A part of a request. It is optional if all its fields are. */
type Part<Key extends string, T> = object extends T
  ? { readonly [K in Key]?: T | undefined }
  : { readonly [K in Key]: T };

/** @internal */
export type InputParts<R extends RouteContract> = Part<
  'params',
  { readonly [K in ParameterNames<R['path']>]: ParameterValue<K> extends number ? number : string }
> &
  (R extends { query: infer S } ? Part<'query', RequestValue<S>> : unknown) &
  (R extends { body: infer S } ? { readonly body: RequestValue<S> } : unknown);

/** The `params`, `query` and `body` that a route takes, with camelCase keys, and the options of the request. */
export type RouteInput<N extends BrokerRouteName> = InputParts<BrokerContract[N]> & CallOptions;

/** The type of `BrokerClient.call`. The input may be omitted if the route requires none. */
export type CallRoute = <N extends BrokerRouteName>(
  name: N,
  ...input: object extends RouteInput<N> ? [input?: RouteInput<N>] : [input: RouteInput<N>]
) => Promise<RouteResponse<N>>;

interface AnyInput extends CallOptions {
  readonly params?: Readonly<Record<string, string | number>> | undefined;
  readonly query?: unknown;
  readonly body?: unknown;
}

/** Sends requests by route name. */
export class RouteCalls {
  readonly #list: BrokerList;

  constructor(list: BrokerList) {
    this.#list = list;
  }

  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the type derives from the route's schemas
  readonly call = this.#call.bind(this) as CallRoute;

  /** Like `call`, but parses the response with another schema than the route's. */
  async read<T>(name: BrokerRouteName, schema: z.ZodType<T>, input?: AnyInput): Promise<T> {
    return parseResponse(schema, await this.#send(name, input));
  }

  async #call(name: BrokerRouteName, input?: AnyInput): Promise<unknown> {
    const route: RouteContract = BROKER_ROUTES[name];
    const response = await this.#send(name, input);
    if (route.response !== undefined) return parseResponse(route.response, response);
    if (route.textType !== undefined) return response.text;
    // The body must still be empty or JSON: with a wrong base path, the application around a broker may respond with
    // 200 and a web page.
    if (response.text !== '') parseResponse(z.unknown(), response);
    return undefined;
  }

  #send(name: BrokerRouteName, input: AnyInput = {}): Promise<ExchangeResponse> {
    const route: RouteContract = BROKER_ROUTES[name];
    if (route === undefined) throw new BrokerClientError('INVALID_OPTION', `unknown route ${name}`);
    if (route.body && (input.body ?? null) === null)
      throw new BrokerClientError('INVALID_OPTION', `${name}: expected a request body`);
    const { params, waitMs, signal } = input;
    const fields = route.query && encodePayload(route.query, input.query ?? {});
    const query: Record<string, string> = {};
    for (const [key, value] of Object.entries(fields ?? {})) {
      if (value !== null) query[key] = encodeURIComponent(String(value));
    }
    const path = routePath(name, params, query);
    const body = route.body && encodePayload(route.body, input.body);
    return this.#list.send({ method: route.method, path, body, waitMs, signal });
  }
}

function parseResponse<T>(schema: z.ZodType<T>, { broker, status, text }: ExchangeResponse): T {
  const parsed = parsePayloadText(schema, text);
  if (parsed.ok) return parsed.value;
  if (parsed.isUnknownValue) {
    const explanation = parsed.message;
    const message = `${describeNewerData(`the response of ${broker}`, explanation)}. Upgrade this program`;
    throw new BrokerClientError('RESPONSE_TOO_NEW', message, { broker, status, explanation });
  }
  const message = `${broker} sent an invalid response: ${parsed.message}. Check the broker's address and base path.`;
  throw new BrokerClientError('BAD_RESPONSE', message, { broker, status });
}

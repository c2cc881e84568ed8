// The CONFIG parameters for the limits that `ClientLimiter` enforces.
import {
  OUTPUT_LIMIT_SETTING,
  type OutputLimit,
  parseClientMemoryLimit,
  parseOutputLimits,
  parseRequestLimit,
} from '@undermoon/cluster-meta';
import { DEFAULT_RESP_LIMITS } from '@undermoon/resp';
import { ok, type Outcome } from '@undermoon/runtime';
import { type ClientLimits, getClientLimits } from '../options/client-limits.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { ConfigSource } from './config-table.ts';

type Change = Partial<ClientLimits>;

interface LimitParameter {
  readonly name: string;
  readonly description: string;
  /** The fields that the parameter sets. */
  readonly fields: readonly (keyof ClientLimits)[];
  readonly format: (limits: ClientLimits, options: ProxyOptions) => string;
  readonly parse: (text: string) => Outcome<Change, 'INVALID_VALUE'>;
}

const LIMIT_PARAMETERS: readonly LimitParameter[] = [
  {
    name: OUTPUT_LIMIT_SETTING,
    description: 'The `output_*` settings, and the `replica` class of the servers.',
    fields: ['normalOutput', 'pubsubOutput'],
    // The `replica` class is added from a server.
    format: ({ normalOutput, pubsubOutput }, options) =>
      `normal ${formatOutput(normalOutput, options)} pubsub ${formatOutput(pubsubOutput, options)}`,
    parse: (text) =>
      mapValue(parseOutputLimits(text), ({ normal, pubsub }) => ({
        ...(normal && { normalOutput: normal }),
        ...(pubsub && { pubsubOutput: pubsub }),
      })),
  },
  {
    name: 'client-query-buffer-limit',
    description: 'The setting `query_buffer_bytes_max`.',
    fields: ['queryBufferBytesMax'],
    format: ({ queryBufferBytesMax }) => String(queryBufferBytesMax),
    parse: (text) => mapValue(parseRequestLimit(text), (bytes) => ({ queryBufferBytesMax: bytes })),
  },
  {
    name: 'maxmemory-clients',
    description: 'The setting `maxmemory_clients`, or a percentage of `maxmemory`.',
    fields: ['maxmemoryClients'],
    // A percentage is stored as a negative number.
    format: ({ maxmemoryClients: limit }) => (limit < 0 ? `${-limit}%` : String(limit)),
    parse: (text) =>
      mapValue(parseClientMemoryLimit(text), (limit) => ({ maxmemoryClients: limit })),
  },
  {
    name: 'proto-max-bulk-len',
    description: 'Maximum size of a command argument, in bytes.',
    fields: ['bulkBytesMax'],
    format: ({ bulkBytesMax }, { limits }) => String(Math.min(bulkBytesMax, limits.bulkBytesMax)),
    parse: (text) =>
      mapValue(parseRequestLimit(text, DEFAULT_RESP_LIMITS.bulkBytesMax), (bytes) => ({
        bulkBytesMax: bytes,
      })),
  },
];

/** Creates the parameters. `apply` is called with the new limits after each change. */
export function createLimitParameters(
  options: ProxyOptions,
  apply: (limits: ClientLimits) => void,
): ConfigSource {
  let limits = getClientLimits(options);
  /** The limits that apply if the cluster stores none. */
  let own = limits;
  const change = (changed: Change): void => {
    limits = { ...limits, ...changed };
    apply(limits);
  };
  return LIMIT_PARAMETERS.map(({ name, description, fields, format, parse }) => {
    const parseValid = (text: string | undefined): Change => {
      const parsed = text === undefined ? null : parse(text);
      return parsed?.ok === true ? parsed.value : {};
    };
    // The cluster's value in the broker, which overrides `own`, or `undefined` if it stores none.
    let stored: string | undefined;
    return {
      name,
      description,
      read: () => format(limits, options),
      write: (text) => mapValue(parse(text), (changed) => () => change(changed)),
      useStored: (text) => {
        if (text === stored) return;
        stored = text;
        // Start from the proxy's own values, because the stored text may be gone or set only some of the fields.
        const unset = Object.fromEntries(fields.map((field) => [field, own[field]]));
        change({ ...unset, ...parseValid(text) });
      },
      // A value found on a Redis server becomes the proxy's own. A stored one still overrides it.
      useServerValue: (text) => {
        own = { ...own, ...parseValid(text) };
        change({ ...parseValid(text), ...parseValid(stored) });
      },
    };
  });
}

/** Formats one class of `client-output-buffer-limit`. An unset hard limit (-1) is shown as `outputBytesMax`. */
function formatOutput(limit: OutputLimit, { outputBytesMax }: ProxyOptions): string {
  const hardBytes = limit.hardBytes < 0 ? outputBytesMax : limit.hardBytes;
  return `${hardBytes} ${limit.softBytes} ${Math.ceil(limit.softMs / 1000)}`;
}

function mapValue<From, To>(
  outcome: Outcome<From, 'INVALID_VALUE'>,
  map: (value: From) => To,
): Outcome<To, 'INVALID_VALUE'> {
  return outcome.ok ? ok(map(outcome.value)) : outcome;
}

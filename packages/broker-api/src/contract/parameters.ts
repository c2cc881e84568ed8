import {
  JSON_SCHEMAS,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type JsonSchema,
} from '@undermoon/cluster-meta';
import type { BrokerErrorCode } from '../codes.ts';
import { parseTokenName, TOKEN_NAME, TOKEN_NAME_RULE } from './tokens.ts';

/** A parameter of a path template. */
interface PathParameter {
  /** Returns `null` for an invalid value. */
  readonly parse: (text: string) => string | number | null;
  readonly jsonSchema: JsonSchema;
  /** The error for an invalid value, after the parameter's name. */
  readonly reason: string;
  /** Defaults to INVALID_REQUEST. */
  readonly code?: BrokerErrorCode;
}

const REPORTER_ID_LENGTH_MAX = 255;

/** The path parameters. A name has the same meaning in every route. */
const PATH_PARAMETERS = {
  name: {
    parse: parseClusterName,
    jsonSchema: JSON_SCHEMAS.clusterName,
    reason: 'expected 1 to 31 characters out of A-Z a-z 0-9 @ - _',
    code: 'INVALID_CLUSTER_NAME',
  },
  address: {
    parse: parseNodeAddress,
    jsonSchema: JSON_SCHEMAS.address,
    reason: 'not a registered proxy',
    code: 'PROXY_NOT_FOUND',
  },
  // The broker checks user names together with the other ACL rules.
  user: {
    parse: (text) => text,
    jsonSchema: { type: 'string', minLength: 1 },
    reason: 'expected a name',
  },
  reporterId: {
    parse: (text) => (text === '' || text.length > REPORTER_ID_LENGTH_MAX ? null : text),
    jsonSchema: { type: 'string', minLength: 1, maxLength: REPORTER_ID_LENGTH_MAX },
    reason: `expected 1 to ${REPORTER_ID_LENGTH_MAX} characters`,
  },
  tokenName: {
    parse: parseTokenName,
    jsonSchema: { type: 'string', pattern: TOKEN_NAME.source },
    reason: TOKEN_NAME_RULE,
  },
  nodeNumber: {
    parse: (text) => (/^\d{1,9}$/.test(text) ? Number(text) : null),
    jsonSchema: { type: 'integer', minimum: 0 },
    reason: 'expected an integer',
  },
  epoch: {
    parse: parseEpoch,
    jsonSchema: JSON_SCHEMAS.count,
    reason: `expected an integer up to ${Number.MAX_SAFE_INTEGER}`,
  },
} satisfies Record<string, PathParameter>;

/** The names of the parameters in a path template. */
export type ParameterNames<Path> = Path extends `${infer Head}/${infer Tail}`
  ? ParameterNames<Head> | ParameterNames<Tail>
  : Path extends `:${infer Name extends keyof typeof PATH_PARAMETERS}`
    ? Name
    : never;

/** The parsed value of a path parameter. */
export type ParameterValue<Name extends keyof typeof PATH_PARAMETERS> = NonNullable<
  ReturnType<(typeof PATH_PARAMETERS)[Name]['parse']>
>;

/** Lists the parameters of a path template, in order. */
export function listParameters(path: string): (readonly [name: string, PathParameter])[] {
  const known: Readonly<Record<string, PathParameter>> = PATH_PARAMETERS;
  return [...path.matchAll(/:([A-Za-z]+)/g)].map(([, name = '']) => {
    if (known[name] === undefined) throw new TypeError(`${path}: add ${name} to PATH_PARAMETERS`);
    return [name, known[name]];
  });
}

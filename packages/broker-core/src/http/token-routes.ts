import {
  parsePayload,
  TOKEN_NAME_RULE,
  tokenGrantSchema,
  tokenInfoToJson,
  tokenNameSchema,
} from '@undermoon/broker-api';
import { compareText } from '../core/state/model.ts';
import { BrokerError } from '../errors.ts';
import { generateToken, isAuthenticating } from './access-policy.ts';
import {
  json,
  mutate,
  parseBody,
  type RouteCall,
  type RouteContext,
  type RouteDefinition,
  type RouteReply,
} from './route-definition.ts';

/** Routes that manage API tokens. */
export const TOKEN_ROUTES: readonly RouteDefinition[] = [
  { route: 'tokens', handle: listTokens },
  { route: 'createToken', body: 'json', handle: createToken },
  { route: 'revokeToken', handle: revokeToken },
];

function listTokens({ runner }: RouteContext): RouteReply {
  const tokens = [...runner.state.tokens.values()].toSorted((a, b) => compareText(a.name, b.name));
  return json({ tokens: tokens.map(tokenInfoToJson) });
}

async function createToken(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  const name = parseTokenNameParam(call);
  const grant = parseBody(call, tokenGrantSchema);
  if (!isAuthenticating(context.options)) {
    const message =
      'this broker does not authenticate requests, so a token would restrict nothing; set token_file on the broker first';
    throw new BrokerError('INVALID_REQUEST', message);
  }
  const { secret, hash } = generateToken();
  const token = { name, ...grant, createdAt: context.applyContext().nowSeconds, hash };
  const reply = await mutate(context, { kind: 'create-token', token });
  return reply.ok ? json({ token: secret }) : reply;
}

function revokeToken(context: RouteContext, call: RouteCall): Promise<RouteReply> {
  return mutate(context, { kind: 'revoke-token', tokenName: parseTokenNameParam(call) });
}

function parseTokenNameParam({ params }: RouteCall): string {
  const name = parsePayload(tokenNameSchema, params['tokenName']);
  if (name.ok) return name.value;
  throw new BrokerError('INVALID_REQUEST', `tokenName: ${TOKEN_NAME_RULE}`, { field: 'tokenName' });
}

// etcd's errors are told apart by their texts, as in its own client. Their status differs by route and version, and
// a stream reports them with the status 200.
import { getErrorCode, isInstance } from '@undermoon/runtime';
import { BrokerError } from '../../errors.ts';

/** etcd has reached its quota. It may still have applied the write that exceeded it. */
export class EtcdFullError extends BrokerError {}

/** Another endpoint or a later attempt may succeed. */
export class TransientError extends Error {}

/** The request was not run, and needs a new login. */
export class InvalidTokenError extends BrokerError {}

/** etcd has no logins, so requests need no token. */
export class LoginsDisabledError extends BrokerError {}

/** This endpoint will never serve a request, but another may. */
export class NoGatewayError extends BrokerError {}

// No leader, overload or a timeout.
const RETRIED_STATUS: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504]);
const WRONG_MEMBER = /etcdserver: (?:not leader|rpc not supported for learner)/;
/** A token expires, and a member forgets it when it restarts. Any change of a user or a role outdates a JWT. */
const INVALID_TOKEN =
  /invalid auth token|revision (?:of auth store|in header) is old|user name is empty/;
const FIXES: readonly (readonly [cause: string, fix: string])[] = [
  ['user name is empty', 'etcd requires a login: set etcd_username and etcd_password'],
  ['authentication failed', 'Check etcd_username and etcd_password'],
  ['permission denied', 'The user needs a role that may read and write all keys under etcd_prefix'],
];

/** Converts the response of `endpoint` that is, or contains, an error. */
export function toResponseError(endpoint: string, status: number, responseText: string): Error {
  if (responseText.includes('database space exceeded')) {
    const text =
      'etcd is full (NOSPACE): compact and defragment it, then run "etcdctl alarm disarm"';
    return new EtcdFullError('EXTERNAL', text);
  }
  // The gateway's own 404, as for an unknown lease, is JSON.
  if (status === 404 && !responseText.startsWith('{')) {
    const text = `etcd at ${endpoint} has no JSON gateway. Use its client port, and start it with --enable-grpc-gateway, or with "enable-grpc-gateway: true" in its configuration file`;
    return new NoGatewayError('EXTERNAL', text);
  }
  if (responseText.startsWith('CommonName of client')) {
    const text =
      'etcd rejects the client certificate because it has a common name (CN), which its JSON gateway does not allow with logins. Issue etcd_cert_file without a CN, and log in with etcd_username and etcd_password';
    return new BrokerError('EXTERNAL', text);
  }
  const fix = FIXES.find(([cause]) => responseText.includes(cause))?.[1];
  const message = `etcd responded with ${status}: ${responseText.trim().slice(0, 300)}${fix ? `. ${fix}` : ''}`;
  if (status === 401 || INVALID_TOKEN.test(responseText))
    return new InvalidTokenError('EXTERNAL', message);
  if (responseText.includes('authentication is not enabled'))
    return new LoginsDisabledError('EXTERNAL', message);
  const isTransient = RETRIED_STATUS.has(status) || WRONG_MEMBER.test(responseText);
  return isTransient ? new TransientError(message) : new BrokerError('EXTERNAL', message);
}

/** Checks whether a response or a message of a stream is an error, or ends a watch. Keys and values are in Base64. */
export function isErrorMessage(text: string): boolean {
  return /^\{\s*"error":|"canceled":\s*true/.test(text);
}

/** Says why no attempt has succeeded, given the most telling failure. */
export function describeFailure(failure: unknown, endpoint: string): string {
  if (!isInstance(failure, Error)) return 'the client is closed';
  // With TLS 1.3, a server rejects a client certificate after the handshake, with an alert or by closing the connection.
  const isClosed =
    /^(?:UND_ERR_SOCKET|ECONNRESET|EPIPE|ERR_SSL_.*_ALERT_.*(?:CERTIFICATE|CA).*)$/.test(
      getErrorCode(failure),
    );
  const isTlsClosed = isClosed && endpoint.startsWith('https:');
  const hint = ' (etcd may require a trusted client certificate)';
  return `${failure.message}${isTlsClosed ? hint : ''}`;
}

import type { BrokerClientError } from '@undermoon/broker-api/client';

import { findMachineAdvice } from '../machine/defaults.ts';
import type { BrokerTarget } from './broker-target.ts';

// User-facing explanations of broker error codes. Other codes use the broker's own message.
const EXPLANATIONS: Readonly<Partial<Record<BrokerClientError['code'], string>>> = {
  CLUSTER_NOT_FOUND: 'cluster not found. Run "undermoon cluster list" to see all clusters',
  ALREADY_EXISTED: 'a cluster with this name already exists',
  ONE_CLUSTER_ALREADY_EXISTED: 'a broker with enable_ordered_proxy supports only one cluster',
  INVALID_CLUSTER_NAME: 'a cluster name must be 1 to 31 characters from A-Z a-z 0-9 @ - _',
  INVALID_NODE_NUMBER: 'the node count must be a positive multiple of 4',
  NO_AVAILABLE_RESOURCE:
    'not enough free proxies. Every 4 nodes need 2 proxies on different hosts. Run "undermoon status" to see the free proxies',
  RESOURCE_NOT_BALANCE: 'the free proxies are distributed too unevenly across hosts',
  PROXY_RESOURCE_OUT_OF_ORDER: 'the indexes of the free proxies are not contiguous',
  MIGRATION_RUNNING:
    'a slot migration is in progress. Run "undermoon cluster migrations" to list migrations, or add --cancel to cancel those not yet handed over',
  NODE_NUMBER_CHANGING: 'the cluster is already being scaled. Try again later',
  SLOTS_ALREADY_EVEN: 'the slots are already balanced',
  MIGRATION_TASK_NOT_FOUND: 'no slot migration is in progress',
  PROXY_NOT_FOUND: 'proxy not found. Run "undermoon proxy list" to see all proxies',
  MISSING_SERVER_PROXY_INDEX: 'a broker with enable_ordered_proxy requires --index',
  ROLES_DIFFER:
    'the proxies have newer metadata than the broker, so nothing was changed. Run "undermoon recover" to see the conflicts',
  RETRY: 'the metadata was modified concurrently. Try again',
  PERSISTENCE_IO_ERROR:
    'cannot save the metadata, so nothing was changed. Look for the cause in the log of the broker',
  TOKEN_NOT_FOUND: 'token not found. Run "undermoon token list" to see all tokens',
  TLS_REQUIRED:
    'it accepts only TLS. Use an https:// URL, and pass its CA with --tls-ca-file or UNDERMOON_TLS_CA_FILE',
  NOT_RUNNING: 'the broker is not running',
  SHUTTING_DOWN: 'the broker is shutting down',
  OVERLOADED: 'the broker is overloaded. Try again later',
};

const START_BROKER =
  'Check that it is running, pass another URL with --broker, or start a local cluster with "undermoon up"';
const NO_TOKEN = 'a token is required. Set UNDERMOON_BROKER_TOKEN, or pass --broker-token-file';

/** Describes a failed broker request and what to do about it. */
export function explainBrokerError(target: BrokerTarget, error: BrokerClientError): string {
  const { url, chosenBy } = target;
  const advice = findMachineAdvice();
  switch (error.code) {
    case 'BROKER_UNREACHABLE':
      return `cannot reach the broker at ${url} (from ${chosenBy}). ${advice ?? START_BROKER}`;
    case 'BROKER_TIMEOUT':
      return `the broker at ${url} (from ${chosenBy}) did not respond in time${advice === null ? '' : `. ${advice}`}`;
    case 'BROKER_TLS_FAILED': {
      const reason = toFlagNames(error.explanation ?? error.message);
      return `cannot connect to the broker at ${url} (from ${chosenBy}): ${reason}`;
    }
    case 'UNAUTHORIZED':
    case 'FORBIDDEN':
    case 'TOKEN_EXISTS': {
      const isMissing = error.code === 'UNAUTHORIZED' && target.token === null;
      const reason = isMissing ? NO_TOKEN : (error.explanation ?? error.message);
      return `the broker rejected the request: ${error.code}: ${reason}`;
    }
    case 'BROKER_UNSUPPORTED':
      return `${error.code}: ${error.explanation}`;
    case 'BAD_RESPONSE':
      return `the server at ${url} is not a broker: ${error.message}`;
    case 'RESPONSE_TOO_NEW':
      return error.message;
    case 'DURABILITY_UNSUPPORTED':
    case 'MIGRATION_UNSUPPORTED':
    case 'INVALID_MIGRATION_TASK':
    case 'STATS_UNAVAILABLE':
    case 'LAYOUT_MISMATCH':
    case 'INVALID_SHAPE':
    case 'IN_USE':
    case 'SERVER_NOT_EMPTY':
    case 'INVALID_USER':
    case 'USER_NOT_FOUND':
    case 'USER_LIMIT_EXCEEDED':
    case 'DEFAULT_PASSWORD_UNKNOWN':
      return error.explanation ?? error.message;
    default: {
      // A change of the prefixes has the code of a slot migration, but other advice.
      const own = error.explanation?.includes(' is moving the keys ')
        ? undefined
        : EXPLANATIONS[error.code];
      const explanation = own ?? error.explanation ?? error.message;
      return `the broker rejected the request: ${error.code}: ${explanation}`;
    }
  }
}

/** Converts the names of TLS settings, such as `tls_ca_file`, to flags. */
function toFlagNames(text: string): string {
  return text.replaceAll(/\btls_\w+/g, (name) => `--${name.replaceAll('_', '-')}`);
}

import type { Logger } from '@undermoon/runtime';
import type { CoordinatorNotice } from '../core/notice.ts';

type Line = readonly [level: keyof Logger, message: string];

// The broker warns of a proxy that is down and of a replica that is behind, because only it can tell a failure from
// planned work, such as the restart of a drained proxy.
const LINES: Readonly<Record<CoordinatorNotice['kind'], Line>> = {
  'failure-reported': ['info', 'proxy or its Redis server is down; reported to the broker'],
  'report-failed': ['warn', 'failed to send failure report to the broker'],
  'probe-rejected': ['error', 'proxy rejects heartbeats; check control_password and TLS'],
  'server-unavailable': ['warn', 'Redis server is unavailable'],
  'server-recovered': ['info', 'Redis server is available again'],
  'replica-lagging': ['info', 'replica is lagging; its master can still be failed over'],
  'replica-out-of-sync': ['info', 'replica is out of sync and cannot be promoted'],
  'replica-in-sync': ['info', 'replica is in sync'],
  'relay-failed': ['warn', 'failed to relay replica status to the broker; retrying'],
  'user-relay-failed': ['warn', 'failed to relay an ACL user change to the broker; retrying'],
  'proxy-returned': ['info', 'proxy is reachable again'],
  'proxy-unusable': ['warn', 'proxy is running but accepts no clients'],
  'proxy-usable': ['info', 'proxy accepts clients again'],
  'proxy-restarted': ['info', 'proxy restarted; resending metadata'],
  'failover-done': ['warn', 'failover completed'],
  'failover-failed': ['error', 'failover request failed; retrying'],
  'failover-blocked': ['error', 'failover blocked to avoid data loss'],
  'proxy-replaced': ['info', 'proxy replaced with a spare'],
  'replacement-delayed': ['info', 'delaying replacement in case the server returns'],
  'spare-missing': ['warn', 'no spare can replace the failed proxy'],
  'proxy-registered': ['info', 'proxy recovered; registered it again'],
  'register-failed': ['warn', 'failed to register recovered proxy; retrying'],
  'roles-balanced': ['info', 'requested master rebalancing'],
  'metadata-pushed': ['info', 'metadata delivered'],
  'metadata-warning': ['warn', 'proxy accepted metadata with a warning'],
  'push-failed': ['warn', 'failed to push metadata; retrying'],
  'migration-committed': ['info', 'migration committed'],
  'commit-failed': ['warn', 'failed to commit migration; retrying'],
  'inspection-failed': ['warn', 'failed to read the epoch or finished migrations of a proxy'],
  'circuit-breaker-opened': [
    'error',
    'most proxies are unreachable; failing over only those whose partner responds',
  ],
  'circuit-breaker-closed': [
    'warn',
    'enough proxies recovered; resuming failure reports and failovers',
  ],
  'broker-unreachable': ['error', 'broker unreachable; failovers must wait'],
  'broker-reachable': ['info', 'broker is reachable again'],
  'broker-watched': ['info', 'watching the broker for changes'],
  'broker-watch-lost': ['warn', 'broker watch failed; falling back to polling'],
  'broker-read-failed': ['warn', 'could not read from the broker'],
  'broker-epoch-regressed': ['error', 'broker epoch went backwards; run an epoch recovery'],
  'epoch-ahead': ['error', 'proxy has newer metadata than the broker; run an epoch recovery'],
  'epoch-caught-up': ['info', 'broker has caught up with the epoch of the proxy'],
  'epoch-recovery': ['warn', 'requested an epoch recovery'],
  stalled: ['warn', 'event loop stalled; restarting failure detection'],
};

/** The fixes for error codes that retrying cannot resolve. */
const HINTS: Readonly<Partial<Record<string, string>>> = {
  UNAUTHORIZED: 'the broker token is missing, wrong or revoked; check broker_token_file',
  FORBIDDEN: 'a coordinator needs a token with the role admin that is not limited to clusters',
  USERS_REDACTED: 'a coordinator needs a token with the role admin to deliver ACL users',
  TLS_REQUIRED:
    'the broker accepts only TLS; set tls_ca_file, and remove http:// from broker_address',
  BROKER_TLS_FAILED:
    'the TLS handshake failed; check the expiry and host names of the certificates, tls_ca_file and tls_mode',
};

/** The causes of a notice that a restart explains. If they last, the proxy or the broker warns. */
const RESTART_CAUSE =
  /^(?:PROXY_(?:UNREACHABLE|CONNECTION_LOST|RESTARTED)|down|unresponsive|data-loss|DRAINED)$/;

/** Writes one line for a notice. */
export function logNotice(logger: Logger, notice: CoordinatorNotice): void {
  const { kind, ...fields } = notice;
  const [level, message] = LINES[kind];
  const { code, problem, reason }: Partial<Record<string, unknown>> = fields;
  const cause = String(code ?? problem ?? reason);
  const hint = HINTS[cause];
  const line = { event: kind, ...fields, ...(hint !== undefined && { hint }) };
  logger[RESTART_CAUSE.test(cause) ? 'info' : level](line, message);
}

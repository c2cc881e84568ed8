import { getAddressHost, getAddressPort } from '@undermoon/cluster-meta';
import { listSettings } from '@undermoon/runtime';
import {
  isSameName,
  planConfigSet,
  portParameters,
  readConfig,
  readOnlyParameter,
  type ConfigSource,
} from './config-table.ts';
import { fitOpenFiles } from './open-files-limit.ts';
import { createRejectingParameters, toServerParameters } from './server-parameters.ts';
import type { LiveSettings } from '../event-loop/loop-request.ts';
import { byteErrorReply, quotedBytes } from '../protocol/replies.ts';
import { CLIENTS_MAX, createLiveParameters } from './config-parameters.ts';
import { readOpenFileLimit } from './open-files.ts';
import { KEEP_ALIVE_DELAY_MS } from '../sockets/transport.ts';
import { PROXY_OPTIONS } from '../options/option-table.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { ControlCall, ControlSession, ControlState } from './control-state.ts';
import { decodeArg } from './command-args.ts';
import type { OwnAddresses } from './cluster-replies.ts';

type ConfigState = Pick<ControlState, 'options' | 'config'>;

const ARG_BYTES_MAX = 512;

/** Descriptions of the parameters that have no setting of the same name. */
const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  ['announce_host', 'The host in `announce_address`.'],
  ['bind', 'The host in `address`.'],
  [
    'client-output-buffer-limit',
    'The settings `output_bytes_max`, `output_soft_bytes` and `output_soft_ms`, in Redis format.',
  ],
  ['client-query-buffer-limit', 'The setting `query_buffer_bytes_max`.'],
  ['port', 'The port in `announce_address`.'],
  ['proto-max-bulk-len', 'Maximum size of a command argument, in bytes.'],
  ['tls-auth-clients', 'The setting `tls_auth_clients`.'],
  ['tls-port', 'The same as `port` if the proxy accepts TLS, otherwise 0.'],
  ['tcp-keepalive', 'Idle time in seconds before TCP keepalive probes are sent to a client.'],
]);

/**
 * Builds the CONFIG parameters of a proxy. Those that Redis also has use the Redis names, and the others use their
 * setting names. Passwords are omitted. `apply` is called when CONFIG SET changes a setting.
 */
export function buildConfigSource(
  options: ProxyOptions,
  { address: announceAddress, replicaAddress }: OwnAddresses,
  apply: (settings: LiveSettings) => void,
): ConfigSource {
  const values: readonly (readonly [string, string | number])[] = [
    ['announce_host', getAddressHost(announceAddress)],
    ['backend_batch_strategy', options.pausesWhenBusy ? 'dynamic' : 'disabled'],
    ['bind', getAddressHost(options.address)],
    ['client-output-buffer-limit', formatOutputLimits(options)],
    ['client-query-buffer-limit', options.queryBufferBytesMax],
    ['port', getAddressPort(announceAddress)],
    ['proto-max-bulk-len', options.limits.bulkBytesMax],
    ['tcp-keepalive', KEEP_ALIVE_DELAY_MS / 1000],
    ['tls-auth-clients', options.tls.authClients ?? 'no'],
    [
      'tls-port',
      (options.tls.mode ?? 'disabled') === 'disabled' ? 0 : getAddressPort(announceAddress),
    ],
  ];
  const { clientsMax, sessionTimeoutMs, backendTimeoutMs } = options;
  const { latencyMonitorThresholdMs, aclLogEntriesMax, slowLog } = options;
  const limits = { clientsMax, sessionTimeoutMs, backendTimeoutMs, aclLogEntriesMax };
  const fitting = fitOpenFiles({ ...options, clientsMax: CLIENTS_MAX }, readOpenFileLimit());
  const parameters = [
    ...createLiveParameters(
      { ...slowLog, ...limits, latencyMonitorThresholdMs },
      apply,
      fitting.clientsMax,
    ),
    ...values.map(([name, value]) =>
      readOnlyParameter(name, () => String(value), { description: DESCRIPTIONS.get(name) ?? null }),
    ),
  ];
  const effective = { ...options, announceAddress, announceReplicaAddress: replicaAddress };
  return [...parameters, ...listOtherSettings(effective, parameters)];
}

/** Lists the remaining settings as read-only parameters, except for credentials. */
function listOtherSettings(options: ProxyOptions, others: ConfigSource): ConfigSource {
  return listSettings(PROXY_OPTIONS).flatMap(({ setting: name, option, entry }) => {
    const isShown = others.some((other) => isSameName(other.name, name));
    if (isShown || 'secret' in entry || /password|username/.test(name)) return [];
    const value = options[option] ?? '';
    const text = typeof value === 'boolean' ? (value ? 'yes' : 'no') : String(value);
    return [readOnlyParameter(name, () => text)];
  });
}

/**
 * Formats the output buffer limits as Redis does: hard limit, soft limit, seconds. Subscribers have the same limits
 * as other clients.
 */
function formatOutputLimits({
  outputBytesMax,
  outputSoftBytes,
  outputSoftMs,
}: ProxyOptions): string {
  const normal = `${outputBytesMax} ${outputSoftBytes} ${Math.ceil(outputSoftMs / 1000)}`;
  return `normal ${normal} slave 0 0 0 pubsub ${normal}`;
}

/** Executes CONFIG. The subcommand and its arity have already been validated against the command table. */
export function executeConfig(state: ConfigState, call: ControlCall): void {
  const name = decodeArg(call.args, 1)?.toUpperCase();
  if (name === 'GET') configGet(state, call);
  else if (name === 'SET') configSet(state, call);
  else {
    state.options.resetStats();
    call.writer.simple('OK');
  }
}

function getSessionConfig(
  { config }: ConfigState,
  { isStandalone }: ControlSession,
  serverParameters: ConfigSource,
): ConfigSource {
  return [...config, ...portParameters(isStandalone), ...serverParameters];
}

function configGet(state: ConfigState, { args, writer, session }: ControlCall): void {
  const patterns = args.slice(2).map((_, i) => decodeArg(args, i + 2) ?? '');
  const found = readConfig(
    getSessionConfig(state, session, toServerParameters(session.fromServers)),
    patterns,
  );
  writer.map(found.length);
  for (const [name, value] of found) writer.bulk(name).bulk(value);
}

function configSet(state: ConfigState, { args, writer, session }: ControlCall): void {
  // Decode one character per byte: valid names and values are ASCII, and errors echo anything else unchanged.
  const pairs = args.slice(2).map((arg) => quotedBytes(arg, ARG_BYTES_MAX));
  const names = pairs.filter((_, i) => i % 2 === 0);
  const plan = planConfigSet(
    getSessionConfig(state, session, createRejectingParameters(names)),
    pairs,
  );
  if (!plan.ok) {
    writer.raw(byteErrorReply(`ERR ${plan.message}`));
    return;
  }
  for (const step of plan.value) step();
  writer.simple('OK');
}

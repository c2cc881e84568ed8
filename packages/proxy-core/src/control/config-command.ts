import { hostOf, portOf } from '@undermoon/cluster-meta';
import {
  isSameName,
  planConfigSet,
  portParameters,
  readConfig,
  readOnlyParameter,
  type ConfigSource,
} from './config-table.ts';
import { fitOpenFiles } from './open-files-limit.ts';
import { apartParameters, toldParameters } from './server-parameters.ts';
import type { LiveSettings } from '../session/loop-question.ts';
import { byteErrorReply, quotedBytes } from '../protocol/replies.ts';
import { CLIENTS_MAX, liveParameters } from './config-parameters.ts';
import { openFilesMax } from './open-files.ts';
import { KEEP_ALIVE_DELAY_MS } from '../sockets/transport.ts';
import { PROXY_OPTIONS } from '../options/option-table.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { ControlCall, ControlSession, ControlState } from './control-state.ts';
import { wordAt } from './command-words.ts';
import type { OwnAddresses } from './cluster-replies.ts';

const WORD_BYTES_MAX = 512;

/** Descriptions of parameters that are not settings of the same name. */
const MEANINGS: ReadonlyMap<string, string> = new Map([
  ['announce_host', 'The host in `announce_address`.'],
  ['bind', 'The host in `address`.'],
  [
    'client-output-buffer-limit',
    'The settings `output_bytes_max`, `output_soft_bytes` and `output_soft_ms`, in the form of Redis.',
  ],
  ['client-query-buffer-limit', 'The setting `query_buffer_bytes_max`.'],
  ['port', 'The port in `announce_address`.'],
  ['proto-max-bulk-len', 'The largest argument of a command, in bytes.'],
  [
    'tcp-keepalive',
    'Seconds of silence after which the network is asked whether a client is there.',
  ],
]);

/**
 * The parameters of a proxy: those that Redis has too, under the names of Redis, and all others under their names in
 * the configuration file. Passwords are left out. `apply`: makes changed settings effective.
 */
export function configSourceOf(
  options: ProxyOptions,
  { address: announceAddress, replicaAddress }: OwnAddresses,
  apply: (settings: LiveSettings) => void,
): ConfigSource {
  const values: readonly (readonly [string, string | number])[] = [
    ['announce_host', hostOf(announceAddress)],
    ['backend_batch_strategy', options.pausesWhenBusy ? 'dynamic' : 'disabled'],
    ['bind', hostOf(options.address)],
    ['client-output-buffer-limit', outputLimits(options)],
    ['client-query-buffer-limit', options.queryBufferBytesMax],
    ['port', portOf(announceAddress)],
    ['proto-max-bulk-len', options.limits.bulkBytesMax],
    ['tcp-keepalive', KEEP_ALIVE_DELAY_MS / 1000],
  ];
  const { clientsMax, sessionTimeoutMs, backendTimeoutMs } = options;
  const { latencyMonitorThresholdMs, aclLogEntriesMax, slowLog } = options;
  const limits = { clientsMax, sessionTimeoutMs, backendTimeoutMs, aclLogEntriesMax };
  const fitting = fitOpenFiles({ ...options, clientsMax: CLIENTS_MAX }, openFilesMax());
  const parameters = [
    ...liveParameters(
      { ...slowLog, ...limits, latencyMonitorThresholdMs },
      apply,
      fitting.clientsMax,
    ),
    ...values.map(([name, value]) =>
      readOnlyParameter(name, () => String(value), { meaning: MEANINGS.get(name) ?? null }),
    ),
  ];
  const settled = { ...options, announceAddress, announceReplicaAddress: replicaAddress };
  return [...parameters, ...otherSettings(settled, parameters)];
}

/** The settings that no other parameter shows, without passwords. */
function otherSettings(options: ProxyOptions, others: ConfigSource): ConfigSource {
  return Object.entries(PROXY_OPTIONS).flatMap(([name, entry]) => {
    const isShown = others.some((other) => isSameName(other.name, name));
    if (isShown || 'secret' in entry || name === 'backend_username') return [];
    const value = options[entry.option] ?? '';
    const text = typeof value === 'boolean' ? (value ? 'yes' : 'no') : String(value);
    return [readOnlyParameter(name, () => text)];
  });
}

/**
 * The output limits as Redis writes them: hard limit, soft limit, seconds. Subscribers have the same limits as other
 * clients.
 */
function outputLimits({ outputBytesMax, outputSoftBytes, outputSoftMs }: ProxyOptions): string {
  const normal = `${outputBytesMax} ${outputSoftBytes} ${Math.ceil(outputSoftMs / 1000)}`;
  return `normal ${normal} slave 0 0 0 pubsub ${normal}`;
}

/** The subcommand and the number of its words were checked against the command table. */
export function executeConfig(state: ControlState, call: ControlCall): void {
  const name = wordAt(call.args, 1)?.toUpperCase();
  if (name === 'GET') configGet(state, call);
  else if (name === 'SET') configSet(state, call);
  else {
    state.options.resetStats();
    call.writer.simple('OK');
  }
}

function sourceFor(
  { config }: ControlState,
  { isPlain }: ControlSession,
  ofServers: ConfigSource,
): ConfigSource {
  return [...config, ...portParameters(isPlain), ...ofServers];
}

function configGet(state: ControlState, { args, writer, session }: ControlCall): void {
  const patterns = args.slice(2).map((_, i) => wordAt(args, i + 2) ?? '');
  const found = readConfig(
    sourceFor(state, session, toldParameters(session.fromServers)),
    patterns,
  );
  writer.map(found.length);
  for (const [name, value] of found) writer.bulk(name).bulk(value);
}

function configSet(state: ControlState, { args, writer, session }: ControlCall): void {
  // Each byte becomes one character: names and values are ASCII, and anything else is returned as it came.
  const words = args.slice(2).map((word) => quotedBytes(word, WORD_BYTES_MAX));
  const names = words.filter((_, i) => i % 2 === 0);
  const plan = planConfigSet(sourceFor(state, session, apartParameters(names)), words);
  if (!plan.ok) {
    writer.raw(byteErrorReply(`ERR ${plan.message}`));
    return;
  }
  for (const step of plan.value) step();
  writer.simple('OK');
}

import { type ConfigSource, integerParameter } from './config-table.ts';
import type { LiveSettings } from '../session/loop-question.ts';

/** Redis allows as many. */
export const CLIENTS_MAX = 0xff_ff_ff_ff;
const TOO_MANY_CLIENTS =
  'The operating system is not able to handle the specified number of clients, try with';

interface LiveParameter {
  readonly name: string;
  readonly setting: keyof LiveSettings;
  /** Left out: the parameter is the setting of the same name. */
  readonly meaning?: string;
  readonly min?: number;
  readonly max?: number;
  /** How much of the setting one unit of the parameter is. */
  readonly unit?: number;
}

/** The parameters that CONFIG SET changes, under the names of Redis, of undermoon 0.6 and of the settings. */
const LIVE_PARAMETERS: readonly LiveParameter[] = [
  {
    name: 'maxclients',
    setting: 'clientsMax',
    meaning: 'The setting `clients_max`.',
    min: 1,
    max: CLIENTS_MAX,
  },
  { name: 'clients_max', setting: 'clientsMax', min: 1, max: CLIENTS_MAX },
  { name: 'backend_timeout', setting: 'backendTimeoutMs', min: 1 },
  {
    name: 'timeout',
    setting: 'sessionTimeoutMs',
    meaning: 'The setting `session_timeout`, in seconds.',
    max: 0x7f_ff_ff_ff,
    unit: 1000,
  },
  { name: 'session_timeout', setting: 'sessionTimeoutMs' },
  { name: 'slowlog-log-slower-than', setting: 'slowerThanUs', min: Number.MIN_SAFE_INTEGER },
  { name: 'slowlog-max-len', setting: 'entriesMax', meaning: 'The setting `slowlog_len`.' },
  { name: 'slowlog_len', setting: 'entriesMax' },
  { name: 'slowlog_sample_rate', setting: 'sampleRate' },
  { name: 'latency-monitor-threshold', setting: 'latencyMonitorThresholdMs' },
  { name: 'acllog-max-len', setting: 'aclLogEntriesMax' },
];

/**
 * `apply`: makes a change effective. `clientsFitting`: with more clients the process would run out of files.
 */
export function liveParameters(
  initial: LiveSettings,
  apply: (settings: LiveSettings) => void,
  clientsFitting: number,
): ConfigSource {
  let settings = initial;
  const clientsFault = (value: number): string | null =>
    value <= clientsFitting ? null : `${TOO_MANY_CLIENTS} ${clientsFitting}`;
  return LIVE_PARAMETERS.map(
    ({ name, setting, meaning, min = 0, max = Number.MAX_SAFE_INTEGER, unit = 1 }) =>
      integerParameter({
        name,
        meaning,
        min,
        max,
        read: () => Math.ceil(settings[setting] / unit),
        write: (value) => {
          settings = { ...settings, [setting]: value * unit };
          apply(settings);
        },
        fault: setting === 'clientsMax' ? clientsFault : undefined,
      }),
  );
}

// The proxy's integer settings that are "live": CONFIG SET changes them without a restart.
import { type ConfigSource, integerParameter } from './config-table.ts';
import type { LiveSettings } from '../event-loop/loop-request.ts';

/** The same upper bound as `maxclients` in Redis. */
export const CLIENTS_MAX = 0xff_ff_ff_ff;
const TOO_MANY_CLIENTS =
  'The operating system is not able to handle the specified number of clients, try with';

interface LiveParameter {
  readonly name: string;
  readonly setting: keyof LiveSettings;
  /** The text for the documentation. Omitted if a setting of the same name already has one. */
  readonly description?: string;
  readonly min?: number;
  readonly max?: number;
  /** Multiplier that converts the parameter's value to the setting's unit. */
  readonly unit?: number;
}

/** The parameters that CONFIG SET can change, under their Redis, undermoon 0.6 and setting names. */
const LIVE_PARAMETERS: readonly LiveParameter[] = [
  {
    name: 'maxclients',
    setting: 'clientsMax',
    description: 'The setting `clients_max`.',
    min: 1,
    max: CLIENTS_MAX,
  },
  { name: 'clients_max', setting: 'clientsMax', min: 1, max: CLIENTS_MAX },
  { name: 'backend_timeout', setting: 'backendTimeoutMs', min: 1 },
  {
    name: 'timeout',
    setting: 'sessionTimeoutMs',
    description: 'The setting `session_timeout`, in seconds.',
    max: 0x7f_ff_ff_ff,
    unit: 1000,
  },
  { name: 'session_timeout', setting: 'sessionTimeoutMs' },
  { name: 'slowlog-log-slower-than', setting: 'slowerThanUs', min: Number.MIN_SAFE_INTEGER },
  { name: 'slowlog-max-len', setting: 'entriesMax', description: 'The setting `slowlog_len`.' },
  { name: 'slowlog_len', setting: 'entriesMax' },
  { name: 'slowlog_sample_rate', setting: 'sampleRate' },
  {
    name: 'latency-monitor-threshold',
    setting: 'latencyMonitorThresholdMs',
    description: 'The setting `latency_monitor_threshold_ms`.',
  },
  { name: 'latency_monitor_threshold_ms', setting: 'latencyMonitorThresholdMs' },
  { name: 'acllog-max-len', setting: 'aclLogEntriesMax' },
];

/**
 * Creates the writable parameters. `apply` is called with the new settings after each change. `clientsLimit` is the
 * highest client limit that the open file limit allows.
 */
export function createLiveParameters(
  initial: LiveSettings,
  apply: (settings: LiveSettings) => void,
  clientsLimit: number,
): ConfigSource {
  let settings = initial;
  const validateClientsMax = (value: number): string | null =>
    value <= clientsLimit ? null : `${TOO_MANY_CLIENTS} ${clientsLimit}`;
  return LIVE_PARAMETERS.map(
    ({ name, setting, description, min = 0, max = Number.MAX_SAFE_INTEGER, unit = 1 }) => {
      const change = (value: number): void => {
        settings = { ...settings, [setting]: value };
        apply(settings);
      };
      const parameter = integerParameter({
        name,
        description,
        min,
        max,
        read: () => Math.ceil(settings[setting] / unit),
        write: (value) => change(value * unit),
        validate: setting === 'clientsMax' ? validateClientsMax : undefined,
      });
      // `stored` is the cluster's value in the broker. While that is `undefined`, the proxy's `own` value applies.
      let own = initial[setting];
      let stored: string | undefined;
      const useStored = (text: string | undefined): void => {
        if (text === stored) return;
        stored = text;
        const value = text === undefined ? own : Number(text) * unit;
        // The proxy that accepted the value may have a higher open file limit.
        change(setting === 'clientsMax' ? Math.min(value, clientsLimit) : value);
      };
      const useServerValue = (text: string): void => {
        own = Number(text) * unit;
        if (stored === undefined) change(own);
      };
      return { ...parameter, useStored, useServerValue };
    },
  );
}

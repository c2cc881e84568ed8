// The sections of INFO about commands. The servers' own also count health checks, replication and migrations, so the
// counts are those of this proxy's clients. Only the durations are the servers'.
import type { Fields } from './proxy-stats.ts';
import type { CallStats } from './traffic-counters.ts';

const LATENCY_PREFIX = 'latency_percentiles_usec_';

/** Returns the fields of a section, given the merged ones of the servers. */
export type CommandSection = (calls: CallStats, fromServers: Fields) => Fields;

export const listCommandStats: CommandSection = ({ listCommands }, fromServers) => {
  const byName = new Map(fromServers);
  return listCommands().map(({ name, calls, rejected, failed }) => {
    const field = `cmdstat_${name}`;
    const meanUs = Number(/usec_per_call=([\d.]+)/.exec(`${byName.get(field)}`)?.[1] ?? 0);
    const time = `usec=${Math.round(calls * meanUs)},usec_per_call=${meanUs.toFixed(2)}`;
    return [field, `calls=${calls},${time},rejected_calls=${rejected},failed_calls=${failed}`];
  });
};

export const listErrorStats: CommandSection = ({ errorTypes }) =>
  errorTypes.map(([type, count]) => [`errorstat_${type}`, `count=${count}`]);

export const listLatencyStats: CommandSection = ({ listCommands }, fromServers) => {
  const called = new Set(
    listCommands().flatMap(({ name, calls }) => (calls > 0 ? LATENCY_PREFIX + name : [])),
  );
  return fromServers.filter(([field]) => called.has(field));
};

import { parseMemorySize } from '@undermoon/cluster-meta';
import { parseQuantity, parseSize } from '@undermoon/runtime';

/** The unit of each cluster setting and Redis parameter that is stored as a bare number. */
const UNITS: Readonly<Record<string, string>> = {
  'active-defrag-cycle-us': 'microseconds',
  backend_timeout: 'milliseconds',
  'busy-reply-threshold': 'milliseconds',
  failover_max_loss: 'seconds',
  'latency-monitor-threshold': 'milliseconds',
  'lfu-decay-time': 'minutes',
  migration_bytes_per_second: 'bytes',
  migration_fixed_bytes_per_second: 'bytes',
  migration_max_blocking_time: 'milliseconds',
  migration_max_migration_time: 'seconds',
  migration_scan_interval: 'microseconds',
  'slowlog-log-slower-than': 'microseconds',
  timeout: 'seconds',
};

/** The Redis parameters that consist of sizes, or contain some. */
const SIZES =
  /^(?:maxmemory(?:-clients)?|client-\w+-buffer-limit|proto-max-bulk-len|(?:repl-backlog|auto-aof-rewrite-min)-size|.*-bytes|.*-listpack-value)$/;

/**
 * Rewrites the sizes and durations in the value of a setting as Redis and the broker accept them: `1.5 GiB` becomes
 * `1536mb`, and `2m` may become `120`. Anything else is left to their validation.
 */
export function convertUnits(name: string, value: string): string {
  const text = value.trim();
  const unit = UNITS[name];
  if (unit !== undefined) return parseQuantity(text, unit)?.toString() ?? text;
  if (!SIZES.test(name)) return value;
  return text.replaceAll(/(?<!\S)[\d.]+\s*[a-z]+(?!\S)/gi, (size) => {
    const bytes = parseSize(size);
    return bytes === null || parseMemorySize(size) !== null ? size : formatExactSize(bytes);
  });
}

function formatExactSize(bytes: number): string {
  const power = [3, 2, 1].find((each) => bytes > 0 && bytes % 1024 ** each === 0) ?? 0;
  return `${bytes / 1024 ** power}${['', 'kb', 'mb', 'gb'][power]}`;
}

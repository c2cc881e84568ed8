export type { CancelTimer, Clock, Millis } from './clock.ts';
export { getAlignedDelayMs, sleep, withDeadline } from './clock.ts';
export { CodedError } from './coded-error.ts';
export { tryParseJson } from './parse-json.ts';
export { getOrCreate } from './get-or-create.ts';
export { findMatching } from './find-matching.ts';
export { groupBy } from './group-by.ts';
export { getErrorCode, getErrorMessage } from './error-details.ts';
export { silentLogger } from './logger.ts';
export type { LogFields, Logger, LogOptions, ReservedLogKey } from './logger.ts';
export { listSettings, OptionValidator } from './options.ts';
export type {
  OptionCheck,
  OptionDefinition,
  OptionInput,
  OptionTable,
  OptionValue,
  OptionValues,
} from './options.ts';
export { ok, err } from './outcome.ts';
export type { Outcome } from './outcome.ts';
export { quoteForShell } from './quote-for-shell.ts';
export type { Random } from './random.ts';
export { iterateSnapshot } from './snapshot.ts';
export type { Step } from './step.ts';
export { unreachable } from './unreachable.ts';
export type { Variants } from './variants.ts';
export { LoginThrottle } from './login-throttle.ts';
export { ThrottledLog } from './throttled-log.ts';
export { TLS_OPTION_NAMES } from './tls-options.ts';
export type { TlsMode, TlsOptions } from './tls-options.ts';
export { explainTlsError } from './tls-errors.ts';
export { findNearest, findUnknownOption, rejectUnknownOptions, suggestion } from './nearest.ts';
export { formatMetrics, Histogram, METRICS_CONTENT_TYPE } from './metrics.ts';
export type { HistogramValue, MetricDefinition, MetricSample } from './metrics.ts';
export { formatBytes, formatDuration, formatScaled, formatTime } from './units.ts';
export { requireDefined } from './require-defined.ts';
export { nameSome } from './name-some.ts';
export { redactUrl } from './redact-url.ts';
export { isInstance, isPlainObject } from './realms.ts';
export { parseDuration, parseQuantity, parseSize, parseTime } from './parse-units.ts';
export type { TimeContext } from './parse-units.ts';
export { parseRedisUrl } from './redis-url.ts';
export type { RedisUrl } from './redis-url.ts';
export { parseSecretLines, SECRETS_BYTES_MAX } from './secret-lines.ts';

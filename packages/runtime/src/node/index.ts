export {
  admitRequest,
  ConnectionLimit,
  createPublicServer,
  LimitedResponse,
  UNAUTHENTICATED_CONNECTIONS_MAX,
} from './admission.ts';
export {
  DIRECTORY_MODE,
  FILE_MODE,
  readIfExists,
  replaceFile,
  syncDirectory,
} from './durable-files.ts';
export { makeFolders } from './make-folders.ts';
export { systemClock } from './system-clock.ts';
export { systemRandom } from './system-random.ts';
export { toListenHost } from './listen-host.ts';
export { isLoopbackHost } from './loopback.ts';
export { hasLocalHostHeader, readBearerToken } from './http-headers.ts';
export { serveHttp } from './serve-http.ts';
export type { HttpEndpoint } from './serve-http.ts';
export { loadControlPassword, Secret } from './secret.ts';
export type { SecretSource } from './secret.ts';
export { TLS_HANDSHAKE_BYTE, TlsContext } from './tls-context.ts';
export type { TlsMode, TlsOptions } from '../tls-options.ts';
export { PROCESS_METRICS, serveMetrics } from './serve-metrics.ts';
export type { HealthReport, MetricsServer, MetricsServerOptions } from './serve-metrics.ts';
export { listEngines, probeEngine } from './engines.ts';
export type { Engine } from './engines.ts';
export { Watchdog } from './watchdog.ts';
export { listShellPath } from './shell-path.ts';
export { isDeepEqual } from './deep-equal.ts';
export { decodeText, readTextFile, readTextStream } from './text-file.ts';
export { readCertificates } from './pem.ts';

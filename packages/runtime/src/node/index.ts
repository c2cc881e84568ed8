export { makeFolders } from './make-folders.ts';
export { systemClock } from './system-clock.ts';
export { systemRandom } from './system-random.ts';
export { isLoopbackHost } from './loopback.ts';
export { Secret } from './secret.ts';
export type { SecretSource } from './secret.ts';
export { TLS_HANDSHAKE_BYTE, TlsContext } from './tls-context.ts';
export type { TlsMode, TlsOptions } from '../tls-options.ts';

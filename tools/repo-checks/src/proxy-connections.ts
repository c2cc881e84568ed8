import { problem, type Problem } from './problem.ts';

const MESSAGE = 'opens a connection that skips the TLS decision: use a Connector';
const CONNECT = /\bnew RedisControlClient\(|\bopenConnection\(|\btransports\.connect\(/;
const CHECKED = /^packages\/proxy-core\/src\/(?!sockets\/|event-loop\/data-loop\.ts$)/;

/** Finds connections that the proxy opens without a `Connector`. */
export function checkProxyConnections(path: string, source: string): Problem[] {
  if (!CHECKED.test(path)) return [];
  return source
    .split('\n')
    .flatMap((line, index) => (CONNECT.test(line) ? [problem(path, MESSAGE, index + 1)] : []));
}

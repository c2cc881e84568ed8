/** A nutcracker pool: its listen port and the Redis servers it shards keys across. */
export interface Pool {
  readonly port: number;
  readonly redisPorts: readonly number[];
  /** Uses consistent hashing with MurmurHash. Default: FNV-1a modulo the number of servers. */
  readonly isKetama?: boolean;
}

/** Renders nutcracker.yml. Omitted settings keep their defaults, including one connection per server. */
export function nutcrackerConfig({ port, redisPorts, isKetama = false }: Pool): string {
  return [
    'bench:',
    `  listen: 127.0.0.1:${port}`,
    '  redis: true',
    `  hash: ${isKetama ? 'murmur' : 'fnv1a_64'}`,
    `  distribution: ${isKetama ? 'ketama' : 'modula'}`,
    '  preconnect: true',
    '  auto_eject_hosts: false',
    '  backlog: 1024',
    '  servers:',
    ...redisPorts.map((redisPort) => `   - 127.0.0.1:${redisPort}:1`),
    '',
  ].join('\n');
}

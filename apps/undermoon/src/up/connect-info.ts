import { writeFileSync } from 'node:fs';
import path from 'node:path';

import type { CredentialFiles, LocalCluster } from '@undermoon/local-cluster';
import { quoteForShell } from '@undermoon/runtime';

import { findClientProgram } from './client-programs.ts';

/** The clients for which `undermoon up` prints how to connect. */
type ClientName = 'undermoon' | 'redis-cli' | 'ioredis' | 'node-redis' | 'redis-py';

/** How to connect to a cluster with generated credentials. It contains paths, but no secret. */
export interface ConnectInfo {
  /** A shell script that exports the variables of the `undermoon` CLI and of `redis-cli`. */
  readonly envFile: string;
  readonly passwordFile: string;
  readonly brokerTokenFile: string;
  /** `null` without TLS. */
  readonly caFile: string | null;
  /** A shell command, or the lines of a program that leave a connected client in the variable `client`. */
  readonly examples: Readonly<Record<ClientName, readonly string[]>>;
}

/** Writes the environment file next to the credentials, and describes how to connect. */
export function prepareConnectInfo(
  cluster: LocalCluster,
  files: CredentialFiles,
  self: string,
): ConnectInfo {
  const caFile = files.tls?.caFile ?? null;
  const envFile = path.join(path.dirname(files.password), 'env.sh');
  const variables = {
    UNDERMOON_BROKER: cluster.brokerUrl,
    UNDERMOON_BROKER_TOKEN_FILE: files.brokerToken,
    UNDERMOON_CONTROL_PASSWORD_FILE: files.controlPassword,
    UNDERMOON_BACKEND_PASSWORD_FILE: files.redisPassword,
    ...(caFile !== null && { UNDERMOON_TLS_CA_FILE: caFile, UNDERMOON_BACKEND_TLS: 'true' }),
  };
  const lines = [
    ...Object.entries(variables).map(([name, value]) => `export ${name}=${quoteForShell(value)}`),
    `export REDISCLI_AUTH="$(cat ${quoteForShell(files.password)})"`,
  ];
  writeFileSync(envFile, `${lines.join('\n')}\n`, { mode: 0o600 });

  const { host } = cluster;
  const port = cluster.proxies[0]?.port ?? 0;
  const source = `. ${quoteForShell(envFile)}`;
  const cli = findClientProgram('cli', cluster.engine.file) ?? 'redis-cli';
  const tlsFlags = caFile === null ? '' : ` --tls --cacert ${quoteForShell(caFile)}`;
  return {
    envFile,
    passwordFile: files.password,
    brokerTokenFile: files.brokerToken,
    caFile,
    examples: {
      undermoon: [`${source}; ${self} status`],
      'redis-cli': [`${source}; ${cli} -c -h ${host} -p ${port}${tlsFlags} set greeting hello`],
      ...formatPrograms(host, port, files.password, caFile),
    },
  };
}

function formatPrograms(
  host: string,
  port: number,
  passwordFile: string,
  caFile: string | null,
): Pick<ConnectInfo['examples'], 'ioredis' | 'node-redis' | 'redis-py'> {
  // A JSON string is also a valid literal in JavaScript and Python.
  const [password, ca] = [JSON.stringify(passwordFile), JSON.stringify(caFile)];
  const ifTls = (text: string): string => (caFile === null ? '' : text);
  const readFiles = [
    `const password = readFileSync(${password}, "utf8");`,
    ...(caFile === null ? [] : [`const ca = readFileSync(${ca});`]),
  ];
  const seed = `{ host: "${host}", port: ${port} }`;
  return {
    ioredis: [
      'import { readFileSync } from "node:fs"; import { Cluster } from "ioredis";',
      ...readFiles,
      `const client = new Cluster([${seed}], { redisOptions: { password${ifTls(', tls: { ca }')} } });`,
    ],
    'node-redis': [
      'import { readFileSync } from "node:fs"; import { createCluster } from "redis";',
      ...readFiles,
      `const defaults = { password${ifTls(', socket: { tls: true, ca }')} };`,
      `const client = await createCluster({ rootNodes: [{ socket: ${seed} }], defaults }).connect();`,
    ],
    'redis-py': [
      'from redis.cluster import RedisCluster',
      `password = open(${password}).read()`,
      `client = RedisCluster(host="${host}", port=${port}, password=password${ifTls(`, ssl=True, ssl_ca_certs=${ca}`)})`,
    ],
  };
}

/** Formats the examples for the ready message. They are not indented, so that they can be pasted into Python. */
export function formatConnectInfo({ caFile, examples }: ConnectInfo): string[] {
  return [
    `Clients need ${caFile === null ? 'a password. Traffic is not encrypted; add --secure for TLS' : 'TLS and a password'}. Every new cluster gets new credentials.`,
    ...Object.entries(examples).flatMap(([name, lines]) => ['', `# ${name}`, ...lines]),
    '',
  ];
}

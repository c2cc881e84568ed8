import { writeFileSync } from 'node:fs';
import path from 'node:path';

import { formatClientCode } from '@undermoon/admin/internal';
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
      ...formatClientCode({ seeds: [{ host, port }], password: { file: files.password }, caFile }),
    },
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

// Compares the files that cannot import the definition of a deployed host with it. The custom resource definition and the
// chart's schema are generated from it, and compose-file.test.ts checks the generated redis.conf.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import {
  CLIENT_PORTS,
  HOST_PORTS,
  KUBERNETES_PROXY_PORT,
  VALKEY_IMAGE,
  VALKEY_VERSION,
} from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { readComposeFile } from '../src/compose/compose-file.ts';

const CLUSTER_CHART = 'apps/undermoon-operator/charts/undermoon-cluster';
const OPERATOR_CHART = 'apps/undermoon-operator/charts/undermoon-operator';
const IMAGE = /[\w./]*valkey\/valkey:[\w.-]+/g;
const PORT = /\b\d{4}\b/g;
const { broker, brokerMetrics, coordinatorMetrics, proxyMetrics, ready } = HOST_PORTS;

it.each([
  ['compose.yaml', IMAGE, [VALKEY_IMAGE]],
  ['compose.yaml', /(?<=READY_ADDRESS: \S+:|get (?=\d+\n.* 200))\d+/g, [ready]],
  [
    'compose.yaml',
    /(?<=metrics.address:? \S+:)\d+/gi,
    [proxyMetrics, brokerMetrics, coordinatorMetrics],
  ],
  ['compose.yaml', /(?<=control-\w:)\d+/g, [broker]],
  ['compose.yaml', /(?<=etcd-\w:)\d+/g, [HOST_PORTS.etcd, HOST_PORTS.etcdPeer]],
  // Any other flag would override the settings in redis.conf.
  ['compose.yaml', /(?<=redis\.conf .*)--[\w-]+/g, ['--port']],
  [`${CLUSTER_CHART}/values.yaml`, /(?<=^ {2})\w+(?=:)/gm, ['maxMemory', 'port']],
  [`${CLUSTER_CHART}/values.yaml`, PORT, [KUBERNETES_PROXY_PORT]],
  [`${CLUSTER_CHART}/templates/tests/use.yaml`, IMAGE, [VALKEY_IMAGE]],
  [
    `${CLUSTER_CHART}/templates/tests/use.yaml`,
    /(?<=port \| default )\d+/g,
    [KUBERNETES_PROXY_PORT],
  ],
  [
    `${CLUSTER_CHART}/templates/NOTES.txt`,
    PORT,
    [KUBERNETES_PROXY_PORT, broker, ...CLIENT_PORTS.map((name) => HOST_PORTS[name])],
  ],
  [
    `${OPERATOR_CHART}/templates/deployment.yaml`,
    /(?<=metrics.*(?::|Port: ))\d+/gi,
    [proxyMetrics],
  ],
  ['tools/bootstrap/conda.mjs', /(?<=valkey-server=)\d+\.\d+/g, [VALKEY_VERSION]],
  ['tools/bootstrap/containers.mjs', IMAGE, [VALKEY_IMAGE]],
  ['tools/release/src/valkey/pins.json', /(?<=valkey-server-)\d+\.\d+/g, [VALKEY_VERSION]],
  ['tools/release/src/valkey/pin-cli.ts', /(?<='valkey-server': ')[\d.]+/g, [VALKEY_VERSION]],
])('%s agrees on %s', (file, pattern, expected) => {
  const text = readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8');
  expect(new Set(text.match(pattern))).toEqual(new Set(expected.map(String)));
});

it('Compose opens, publishes and registers every client port, and keeps the cluster defaults', () => {
  const { services } = readComposeFile('compose.yaml');
  const all = { ...services, ...readComposeFile('compose.scale-out.yaml').services };
  const script = `sleep() { :; }
    exec 3>&1
    undermoon() { echo "$*" >&3; echo '"isHealthy":true'; }
    ${services['setup']?.command.at(-1)}`;
  const env = { PATH: process.env['PATH'], ...all['setup']?.environment };
  const calls = execFileSync('bash', ['--norc', '-c', script], { env, encoding: 'utf8' });
  expect(calls).toContain('cluster create demo --shards 3\n');

  const proxies = Object.entries(all).filter(([name]) => name.startsWith('proxy-'));
  expect(proxies).toHaveLength(4);
  for (const [name, { command, ports }] of proxies) {
    const readPort = (flag: string) =>
      new RegExp(`--${flag} 0.0.0.0:(\\d+)`).exec(String(command))?.[1];
    const open = ['address', ...CLIENT_PORTS.map((kind) => `${kind}-address`)].map(readPort);
    expect(new Set(ports)).toEqual(new Set(open.map((port) => `127.0.0.1:${port}:${port}`)));
    const replica = `replica-address ${name}:${readPort('replica-address')}`;
    expect(command).toContain(`--announce-${replica}`);
    expect(calls).toMatch(
      new RegExp(`proxy add ${name}:${open[0]} --cluster demo .* --${replica}\n`),
    );
  }
});

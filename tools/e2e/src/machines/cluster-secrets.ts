import assert from 'node:assert/strict';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { PacketCapture } from '../packet-capture.ts';
import { KEY_PREFIX } from './load.ts';
import type { Machine } from './machine.ts';
import type { Site } from './site.ts';

export const MACHINE_FILE = '/etc/undermoon/machine.json';
export const MACHINE_PEM = '/etc/undermoon/credentials/machine.pem';
export const ETCD_PEM = '/etc/undermoon/control/etcd.pem';

const SECRET_FILES = [
  'credentials/password',
  'credentials/control-password',
  'credentials/redis-password',
  'control/broker-token',
];
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/;
const PRIVATE_KEY = /-----BEGIN PRIVATE KEY-----[^-]+-----END PRIVATE KEY-----/;
const MARKER = 'end-of-capture';

/** Reads the passwords, the broker token and a part of each CA key from a control machine. */
export function readSecrets(machine: Machine): string[] {
  return [
    ...SECRET_FILES.map((name) => machine.readFile(`/etc/undermoon/${name}`).trim()),
    ...findInBundle(machine, PRIVATE_KEY).map((pem) => pem.split('\n')[2] ?? ''),
  ];
}

/** Signs a control machine's certificates again, so that they expire in `days`. With 0, they expire at once. */
export async function shortenCertificates(machine: Machine, days: number): Promise<void> {
  const authorities = findInBundle(machine, CERTIFICATE).map((pem) => new X509Certificate(pem));
  for (const file of [MACHINE_PEM, ETCD_PEM]) {
    const current = machine.readFile(file);
    const ca = authorities.find((one) => new X509Certificate(current).checkIssued(one));
    const key = findInBundle(machine, PRIVATE_KEY).find((pem) =>
      ca?.checkPrivateKey(createPrivateKey(pem)),
    );
    assert.ok(ca !== undefined && key !== undefined, `the bundle lacks the CA of ${file}`);
    writeFileSync(machine.resolve('/root/ca.pem'), `${ca.toString()}${key}\n`);
    const signed =
      await machine.run(`openssl x509 -x509toreq -copy_extensions copy -in ${file} -key ${file} |
      openssl x509 -req -copy_extensions copy -CA /root/ca.pem -days ${days}`);
    writeFileSync(machine.resolve(file), current.replace(CERTIFICATE, signed.trim()));
  }
}

/**
 * Records all TCP traffic of the machines during `operation`, including loopback. It must contain no key of the load,
 * none of the cluster's secrets, and none of those that `operation` returns.
 */
export async function expectNoPlaintext(
  site: Site,
  machines: readonly Machine[],
  operation: () => Promise<readonly string[]>,
): Promise<void> {
  const captures = await Promise.all(
    machines.map(({ host }) => PacketCapture.start([[1, 65_535]], site.network.on(host))),
  );
  try {
    const secrets = [...(await operation()), ...readSecrets(site.first), KEY_PREFIX, 'Bearer '];
    // The metrics port has no TLS, so the marker also proves that plaintext would be found.
    for (const { address } of machines) await fetch(`http://${address}:9299/${MARKER}`);
    for (const capture of captures) {
      const packets = await capture.finish(MARKER);
      assert.deepEqual(
        secrets.filter((secret) => packets.includes(secret)),
        [],
      );
    }
  } finally {
    await Promise.all(captures.map((capture) => capture.stop()));
  }
}

function findInBundle(machine: Machine, pattern: RegExp): string[] {
  const text = machine.readFile(MACHINE_FILE).replaceAll('\\n', '\n');
  return text.match(new RegExp(pattern, 'g')) ?? assert.fail(`the bundle lacks ${pattern}`);
}

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { get, type RequestOptions } from 'node:https';
import { connect, createServer, type SecureContextOptions } from 'node:tls';
import { RedisControlClient } from '@undermoon/resp/node';
import { until } from '@undermoon/testkit';
import { runWithoutErrors } from '../load.ts';
import type { Machine } from '../machine.ts';
import {
  ETCD_PEM,
  expectNoPlaintext,
  MACHINE_FILE,
  MACHINE_PEM,
  readSecrets,
  shortenCertificates,
} from '../cluster-secrets.ts';
import { PATIENTLY, type Site } from '../site.ts';
import { describeMachine, waitForBackup } from './operations.ts';

const PORTS_BY_CERTIFICATE = new Map([
  [MACHINE_PEM, [6001, 6002, 6003, 6004, 6005, 16_001, 7799, 7001, 7002]],
  [ETCD_PEM, [2379, 2380]],
]);
const ETCD_CA = '/etc/undermoon/control/etcd-ca.crt';
const BROKER_TOKEN = '/etc/undermoon/control/broker-token';
const LOGINS = [
  { ports: [16_001], username: 'undermoon', file: 'control-password' },
  { ports: [7001, 7002], username: 'default', file: 'redis-password' },
];

/** The data plane cannot read the control plane's credentials, and no service can read the CA keys. */
export async function checkPermissions({ first }: Site): Promise<void> {
  const files = [MACHINE_PEM, ETCD_PEM, BROKER_TOKEN, MACHINE_FILE];
  const listReadable = async (service: string): Promise<string[]> => {
    const status = await first.run(`cat /proc/${await first.findServicePid(service)}/status`);
    const [uid, gid, groups] = [/^Uid:\s(\d+)/m, /^Gid:\s(\d+)/m, /^Groups:(.*)/m].map((field) =>
      field.exec(status)?.[1]?.trim().replaceAll(' ', ','),
    );
    const output =
      await first.run(`setpriv --reuid ${uid} --regid ${gid} --groups ${[gid, groups].filter(Boolean).join()} \\
      sh -c 'for file; do if [ -r $file ]; then echo $file; fi; done' - ${files.join(' ')}`);
    return output.trim().split('\n');
  };
  assert.deepEqual(await listReadable('proxy'), [MACHINE_PEM]);
  assert.deepEqual(await listReadable('redis@7001'), [MACHINE_PEM]);
  assert.deepEqual(await listReadable('broker'), [MACHINE_PEM, ETCD_PEM, BROKER_TOKEN]);
  const pem = first.readFile(MACHINE_PEM);
  for (const identity of [{}, { cert: pem, key: pem }]) {
    await expectRefusedByEtcd(first, identity);
  }
}

/** Expired, revoked and altered tokens are refused, and an impostor of the brokers learns nothing. */
export async function refuseTokens(site: Site): Promise<void> {
  const fresh = await site.boot();
  const before = await describeMachine(fresh);
  const invite = async (ttl: string): Promise<{ name: string; token: string }> =>
    JSON.parse(await site.first.run(`undermoon machine invite --ttl ${ttl} --json`)) as {
      name: string;
      token: string;
    };
  const shortLived = await invite('5s');
  const expiredAt = Date.now() + 6000;

  const { name, token } = await invite('1h');
  await fresh.run(`undermoon join ${token} --dry-run`);
  // The first position is in the CA's hash, and the second in the secret.
  for (const [at, reason] of [
    [20, /not from the token's CA/],
    [60, /altered/],
  ] as const) {
    const altered = token.slice(0, at) + (token[at] === 'A' ? 'B' : 'A') + token.slice(at + 1);
    await fresh.expectFailure(`undermoon join ${altered}`, reason);
  }
  await joinImpostor(site, fresh, token);
  await site.first.run(`undermoon token revoke ${name}`);
  await fresh.expectFailure(`undermoon join ${token}`, /revoked/);
  await until('the token has expired', () => Date.now() > expiredAt, PATIENTLY);
  await fresh.expectFailure(`undermoon join ${shortLived.token}`, /expired/);
  assert.equal(await describeMachine(fresh), before);
  await fresh.destroy();
}

/** Routes the brokers' addresses to a server that adds the real CA to its chain, but is not signed by it. */
async function joinImpostor(site: Site, victim: Machine, token: string): Promise<void> {
  const addresses = site.machines.map(({ address }) => address);
  const { ca } = site.readLogin();
  const names = addresses.map((address) => `IP:${address}`).join(',');
  const pem = await victim.run(`cd /root
    create='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout -'
    $create -subj '/${new X509Certificate(ca).subject}' > fake-ca.pem
    $create -subj /CN=impostor -CA fake-ca.pem -addext subjectAltName=${names} -addext authorityKeyIdentifier=none`);
  const [nsenter = '', ...enter] = site.network.on(victim.host);
  const nft = (rules: string): unknown => execFileSync(nsenter, [...enter, 'nft', rules]);
  nft(
    `table ip impostor { chain output { type nat hook output priority 0; tcp dport 7799 dnat to ${site.network.client.ip}; }; }`,
  );
  for (const [cert, reason] of [
    [pem, /not from the token's CA/],
    [pem + ca, /cannot prove that it belongs/],
  ] as const) {
    let connections = 0;
    let received = '';
    await using server = createServer({ cert, key: pem }, (socket) => {
      socket
        .on('data', (data: Buffer) => (received += data.toString()))
        .on('error', () => undefined);
    }).on('connection', () => (connections += 1));
    await once(server.listen(7799), 'listening');
    await victim.expectFailure(`undermoon join ${token}`, reason);
    assert.ok(connections > 0, 'the impostor was not contacted');
    assert.equal(received, '');
  }
  nft('delete table ip impostor');
}

/** The timer's service renews certificates, and every port presents the new one without a restart. */
export async function renewCertificates(site: Site): Promise<void> {
  const renew = async (machine: Machine): Promise<void> => {
    const before = await machine.listInvocations();
    await shortenCertificates(machine, 20);
    await machine.run('systemctl is-active undermoon-sync.timer; systemctl start undermoon-sync');
    for (const file of PORTS_BY_CERTIFICATE.keys()) {
      await machine.run(`openssl x509 -in ${file} -checkend ${80 * 86_400}`);
    }
    await waitForCertificates(machine, site.readLogin().ca);
    assert.equal(await machine.listInvocations(), before);
  };
  await runWithoutErrors(site, () => Promise.all(site.machines.map(renew)));
}

/** The last machine's command waits until every machine has been drained and restarted. */
const ROTATION = { timeoutMs: 600_000 };

/** After a rotation, nothing that a removed control machine knows gives access to the internal ports. */
export async function rotateCredentials(site: Site): Promise<void> {
  const removed = (await site.listMembers()).at(-1) ?? assert.fail();
  const oldInvitation = await site.invite();
  const { ca: oldCa } = site.readLogin();
  await runWithoutErrors(site, async () => {
    const successor = await site.boot();
    await site.add(successor, oldInvitation);
    assert.match(await site.remove(removed), /Run "undermoon join" on[^]*machine rotate/);
    await removed.powerOff();
    await successor.run('undermoon join');
    await expectNoPlaintext(site, site.machines, async () => {
      const output = await site.first.run('undermoon machine rotate && exit 1; test $? = 4');
      const token = /umr1\.\S+/.exec(output)?.[0] ?? assert.fail(output);
      for (const machine of site.machines.slice(1)) {
        const { code, stderr } = await machine.attempt(
          `undermoon machine rotate - <<< ${token}`,
          ROTATION,
        );
        assert.equal(code, machine === site.machines.at(-1) ? 0 : 4, stderr);
      }
      return [token, ...readSecrets(removed)];
    });
    for (const machine of site.machines) {
      await expectRevoked(machine, removed);
      await waitForCertificates(machine, oldCa);
    }
    await waitForBackup(site);
  });
  const fresh = await site.boot();
  await fresh.expectFailure(oldInvitation, /token/);
  await fresh.run(`${await site.invite()} --dry-run`);
  await fresh.destroy();
}

/** Checks that a machine accepts its own credentials, and refuses those of the removed machine. */
async function expectRevoked(machine: Machine, removed: Machine): Promise<void> {
  const pem = machine.readFile(MACHINE_PEM);
  const tls = { ca: machine.readFile('/etc/undermoon/ca.crt'), cert: pem, key: pem };
  for (const owner of [machine, removed]) {
    for (const { ports, username, file } of LOGINS) {
      const password = owner.readFile(`/etc/undermoon/credentials/${file}`).trim();
      for (const port of ports) {
        const address = `${machine.address}:${port}`;
        const { timeoutMs } = PATIENTLY;
        const client = new RedisControlClient({
          address,
          tls,
          connectTimeoutMs: timeoutMs,
          commandTimeoutMs: timeoutMs,
        });
        const reply = await client.call(['AUTH', username, password]);
        client.destroy();
        assert.match(
          `${address} ${reply.ok ? 'OK' : reply.message}`,
          owner === machine ? / OK$/ : / WRONGPASS/,
        );
      }
    }
    const headers = { authorization: `Bearer ${owner.readFile(BROKER_TOKEN).trim()}` };
    const status = await request(`https://${machine.address}:7799/api/v3/clusters/names`, {
      ...tls,
      headers,
    });
    assert.equal(status, owner === machine ? 200 : 401);
  }
  const oldEtcdPem = removed.readFile(ETCD_PEM);
  await expectRefusedByEtcd(machine, { cert: oldEtcdPem, key: oldEtcdPem });
  const verify = `openssl verify -CAfile /etc/undermoon/ca.crt <<< '${removed.readFile(MACHINE_PEM)}'`;
  await machine.expectFailure(verify, /unable to get local issuer/);
}

async function expectRefusedByEtcd(
  machine: Machine,
  identity: SecureContextOptions,
): Promise<void> {
  const ca = machine.readFile(ETCD_CA);
  const pem = machine.readFile(ETCD_PEM);
  for (const port of [2379, 2380]) {
    const url = `https://${machine.address}:${port}/version`;
    // The peer port also compares the client's address with its certificate.
    if (port === 2379) assert.equal(await request(url, { ca, cert: pem, key: pem }), 200);
    await assert.rejects(request(url, { ca, ...identity }), /alert/);
  }
}

/** Waits until every port presents the certificate that is on disk. Those for applications must be valid with `ca`. */
async function waitForCertificates(machine: Machine, ca: string): Promise<void> {
  for (const [file, ports] of PORTS_BY_CERTIFICATE) {
    const pem = machine.readFile(file);
    const tls = { ca: [ca, machine.readFile(ETCD_CA)], cert: pem, key: pem };
    for (const port of ports) {
      const isCurrent = async (): Promise<boolean> => {
        const socket = connect({ host: machine.address, port, ...tls });
        await once(socket, 'secureConnect');
        const { fingerprint256 } = socket.getPeerCertificate();
        socket.destroy();
        return fingerprint256 === new X509Certificate(pem).fingerprint256;
      };
      await until(`${machine.address}:${port} presents ${file}`, isCurrent, PATIENTLY);
    }
  }
}

/** Returns the status code. */
function request(url: string, options: RequestOptions): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    get(url, { ...options, agent: false }, (response) => resolve(response.resume().statusCode)).on(
      'error',
      reject,
    );
  });
}

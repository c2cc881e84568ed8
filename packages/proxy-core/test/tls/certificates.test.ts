import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, type ConnectionOptions } from 'node:tls';
import {
  createTestTls,
  RawClient,
  readTlsFiles,
  startRedis,
  type TestTls,
} from '@undermoon/testkit';
import { beforeAll, expect, test } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import { RecordingLogger } from '../control/control-fixture.ts';
import { ALL_SLOTS, setCluster } from '../fixture.ts';
import { POLL } from '../lease/managed-shard.ts';
import { connectTo, connectToControl } from '../program-proxy.ts';
import { query } from '../use-replicated.ts';
import { startProxy } from './tls-fixture.ts';

let tls: TestTls;
let stranger: TestTls;

beforeAll(async () => {
  [tls, stranger] = await Promise.all([createTestTls(), createTestTls()]);
  return () => Promise.all([tls[Symbol.asyncDispose](), stranger[Symbol.asyncDispose]()]);
});

/** Runs a command on a new connection. Resolves to 'rejected' if the proxy does not reply. */
async function tryQuery(
  proxy: ProxyServer,
  options: ConnectionOptions,
  line: string,
): Promise<string> {
  try {
    await using client = await RawClient.connectTls(proxy.address, { ca: tls.ca, ...options });
    return await query(client, line);
  } catch {
    return 'rejected';
  }
}

function findLine(logger: RecordingLogger, message: string): string {
  return JSON.stringify(logger.lines.filter((line) => line.message.includes(message)));
}

test('a client needs a certificate of the CA, and is then the user that it names', async () => {
  const logger = new RecordingLogger();
  const auditFile = `${tls.options.certFile}.audit`;
  const proxy = await startProxy({
    tls: { ...tls.options, authClients: 'yes' },
    tlsAuthClientsUser: 'cn',
    plugins: [{ use: 'audit-log', path: auditFile }],
    password: 'secret',
    controlPassword: 'control-secret',
    logger,
  });
  await setCluster(proxy, []);
  // The certificate of `connectToControl` names the control user, which must not count.
  await using admin = await connectToControl(proxy);
  expect(await query(admin, 'UMCTL SHUTDOWN')).toMatch(/^NOAUTH/);
  await query(admin, 'AUTH undermoon control-secret');
  expect(await query(admin, 'ACL SETUSER alice on +@all')).toBe('OK');

  await using alice = await RawClient.connectTls(proxy.address, {
    ca: tls.ca,
    ...(await tls.issue('alice')),
  });
  expect(await query(alice, 'ACL WHOAMI')).toBe('alice');
  await query(alice, 'RESET');
  expect(await query(alice, 'ACL WHOAMI')).toBe('alice');
  expect(await tryQuery(proxy, {}, 'PING')).toBe('rejected');
  expect(await tryQuery(proxy, await stranger.issue('alice'), 'PING')).toBe('rejected');
  await expect
    .poll(() => findLine(logger, 'TLS handshake failed'), POLL)
    .toContain('client certificate rejected');
  await expect
    .poll(() => readFileSync(auditFile, 'utf8'), POLL)
    .toMatch(/"user":"alice".*"command":"auth"/);
});

test('an optional certificate can name its user by URI', async () => {
  const proxy = await startProxy({
    tls: { ...tls.options, authClients: 'optional' },
    tlsAuthClientsUser: 'uri',
    threads: 2,
  });
  await setCluster(proxy, []);
  const uri = 'spiffe://example.org/shop';
  const altNames = `URI:spiffe://example.org/other,URI:${uri}`;
  expect(await tryQuery(proxy, {}, `ACL SETUSER ${uri} on +@all`)).toBe('OK');
  expect(await tryQuery(proxy, await tls.issue('shop', { altNames }), 'ACL WHOAMI')).toBe(uri);
  expect(await tryQuery(proxy, await stranger.issue('shop', { altNames }), 'PING')).toBe(
    'rejected',
  );
  expect(await tryQuery(proxy, {}, 'ACL WHOAMI')).toBe('default');
});

test('new files take effect without dropping connections, and a removed CA cannot resume', async () => {
  const [own, next] = [await tls.issue('proxy'), await tls.issue('next', { days: 10 })];
  const caFile = `${own.certFile}.ca`;
  writeFileSync(caFile, tls.ca + stranger.ca);
  const { certFile, keyFile } = own;
  const proxy = await startProxy({ tls: { certFile, keyFile, caFile, authClients: 'yes' } });
  await using established = await connectTo(proxy);
  const readDaysLeft = async (): Promise<number> => {
    const seconds = /tls_certificate_expires_at:(\d+)/.exec(
      await query(established, 'INFO server'),
    )?.[1];
    return Math.round((Number(seconds) - Date.now() / 1000) / 86_400);
  };
  expect(await readDaysLeft()).toBe(90);

  const port = Number(proxy.address.split(':')[1]);
  const identity = { ...readTlsFiles(stranger.options), ca: tls.ca, host: '127.0.0.1', port };
  const first = connect(identity).resume();
  const [session] = (await once(first, 'session')) as [Buffer];
  const resumed = connect({ ...identity, session });
  await once(resumed, 'secureConnect');
  expect(resumed.isSessionReused()).toBe(true);
  for (const socket of [first, resumed]) socket.destroy();

  copyFileSync(next.certFile, certFile);
  copyFileSync(next.keyFile, keyFile);
  writeFileSync(caFile, tls.ca);
  await expect.poll(readDaysLeft, POLL).toBe(10);
  expect(await tryQuery(proxy, { ...identity, session }, 'PING')).toBe('rejected');
  expect(await tryQuery(proxy, next, 'PING')).toBe('PONG');
});

test('the log says why a server or a peer cannot be trusted', async () => {
  const logger = new RecordingLogger();
  await using server = await startRedis({ tls: stranger.options });
  const { certFile, keyFile } = await tls.issue('elsewhere', { altNames: 'DNS:elsewhere' });
  const peer = await startProxy({ tls: { certFile, keyFile } });
  const proxy = await startProxy({
    tls: tls.options,
    backendTls: true,
    standaloneAddress: '127.0.0.1:0',
    logger,
  });
  await setCluster(proxy, [[server.address, '0-1']], { peers: [[peer.address, '2-16383']] });
  await using client = await connectTo(proxy, proxy.standaloneAddress!);
  await client.send('GET key\r\n');
  const getLog = (): string => findLine(logger, 'cannot connect with TLS');
  await expect
    .poll(getLog, POLL)
    .toMatch(new RegExp(`${server.address}","code":"(SELF_SIGNED|UNABLE_TO)`));
  await expect
    .poll(getLog, POLL)
    .toContain(`${peer.address}","code":"ERR_TLS_CERT_ALTNAME_INVALID`);
});

test('the log reports a server that would replicate in plaintext', async () => {
  const logger = new RecordingLogger();
  await using server = await startRedis({ tls: tls.options, args: ['--tls-replication', 'no'] });
  const proxy = await startProxy({ tls: tls.options, backendTls: true, logger });
  await setCluster(proxy, [[server.address, ALL_SLOTS]]);
  await expect.poll(() => findLine(logger, 'tls-replication yes'), POLL).toContain(server.address);
});

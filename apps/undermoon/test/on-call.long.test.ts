// The commands of an operator who has a token for a secured cluster, but none of its passwords.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';

import { createClusterAccess } from '@undermoon/admin';
import { toAddress, withProbe } from '@undermoon/admin/internal';
import { type LocalCluster, startCluster } from '@undermoon/local-cluster';
import { findEngine, freeClusterPort } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { Sandbox, until } from './running-up.ts';

const KEY = 'canary:é';
const ESCAPED_KEY = String.raw`canary:\xc3\xa9`;

let sandbox: Sandbox;
let cluster: LocalCluster;
let tokens: Record<'admin' | 'operate' | 'read' | 'other', string>;

async function run(token: string, line: string, code = 0, extra = {}): Promise<string> {
  const end = await sandbox.run(line.split(' '), {
    UNDERMOON_BROKER: cluster.brokerUrl,
    UNDERMOON_BROKER_TOKEN: token,
    UNDERMOON_TLS_CA_FILE: cluster.credentialFiles?.tls?.caFile ?? '',
    ...extra,
  });
  expect(end.code, `${line}: ${end.stderr}`).toBe(code);
  return end.stdout + end.stderr;
}

function extract(file: string): string {
  return execFileSync('tar', ['-xzOf', file], { cwd: sandbox.directory, encoding: 'utf8' });
}

beforeAll(async () => {
  sandbox = new Sandbox(await freeClusterPort());
  cluster = await startCluster({ engine: findEngine().path, secure: true, spareProxies: 2 });
  const broker = cluster.brokerClient;
  tokens = {
    admin: await broker.createToken('admin', { role: 'admin' }),
    operate: await broker.createToken('operate', { role: 'operate', clusters: ['demo'] }),
    read: await broker.createToken('read', { role: 'read' }),
    other: await broker.createToken('other', { role: 'operate', clusters: ['other'] }),
  };
  const access = {
    tls: createClusterAccess(cluster.adminOptions).proxies.tls,
    credentials: { username: null, password: cluster.clientOptions.password! },
  };
  const script = 'for i = 1, 1e7 do end return redis.call("SET", KEYS[1], ARGV[1])';
  for (const { address } of await cluster.getMembers()) {
    await withProbe(toAddress(address), access, (probe) =>
      probe.query('EVAL', script, '1', KEY, 'canary-value'),
    );
  }
}, 120_000);

afterAll(() => Promise.all([cluster.stop(), sandbox.dispose()]), 60_000);

describe('with only a token', { timeout: 120_000 }, () => {
  it('shows keys to the role operate', async () => {
    await run(tokens.operate, 'hotkeys demo');
    expect(await run(tokens.operate, 'bigkeys demo')).toContain(ESCAPED_KEY);
    const log = await run(tokens.operate, 'slowlog demo --count 100 --json');
    expect(log).toContain(JSON.stringify(ESCAPED_KEY));
    expect(log).not.toContain('canary-value');
    expect(await run(tokens.admin, 'slowlog demo --count 100 --json')).toContain('canary-value');
    expect(await run(tokens.read, 'audit --command read')).toMatch(/token:operate.*slow-log/);
  });

  it('denies and audits other roles and clusters', async () => {
    expect(await run(tokens.read, 'slowlog demo', 1)).toContain('needs the role operate');
    expect(await run(tokens.other, 'bigkeys demo', 1)).toContain('is limited to the clusters');
    expect(await run(tokens.read, 'audit --command denied')).toMatch(/token:other.*token:read/s);
  });

  it('names the password that an upgrade lacks', async () => {
    expect(await run(tokens.operate, 'upgrade demo --run true', 1)).toContain(
      'Set UNDERMOON_CONTROL_PASSWORD',
    );
  });

  it('writes a private bundle without secrets or key names', async () => {
    const broker = cluster.brokerClient;
    const body = { rules: ['on', '>canary-password', '~canary:*', '&canary', '+get'] };
    await broker.call('setUser', { params: { name: 'demo', user: 'shop' }, body });
    await broker.changeClusterConfig('demo', { backup_archive_id: 'a1' });
    await broker.reportBackup('demo', {
      archiveId: 'a1',
      location: 's3://id:canary@bucket/?signature=canary',
      mode: 'snapshot',
      newestTime: null,
      maxAgeMs: 1,
      periods: [],
      error: `cannot read the key ${KEY}`,
    });
    // The timeline keeps a problem's first message, and the backup was already stale before that report.
    await broker.reportBackupCheck('demo', {
      archiveId: 'a1',
      retentionError: `cannot delete ${KEY}`,
    });
    expect(await run(tokens.admin, 'doctor', 3)).toContain(KEY);
    await until('the timeline quotes the key', async () =>
      (await broker.events()).events.some(({ message }) => message.includes(KEY)),
    );
    await run(tokens.admin, 'doctor --bundle full.tgz');
    expect(statSync(path.join(sandbox.directory, 'full.tgz')).mode & 0o777).toBe(0o600);
    const text = extract('full.tgz');
    for (const part of ['"cli"', '"engine"', '"durability"', 'BACKUP_', 'was created', '# HELP']) {
      expect(text).toContain(part);
    }
    const { password, controlPassword, redisPassword, brokerToken } = cluster.credentialFiles!;
    const passwords = [password, controlPassword, redisPassword, brokerToken].map((file) =>
      readFileSync(file, 'utf8').trim(),
    );
    const secrets = ['canary', 'canary-password', ...passwords, ...Object.values(tokens)];
    const hashes = secrets.map((secret) => createHash('sha256').update(secret).digest('hex'));
    expect([...secrets, ...hashes].filter((secret) => text.includes(secret))).toEqual([]);
  });

  it('names what a backup lacks', async () => {
    await run(tokens.admin, 'backup init demo ./archive --key-file key --force');
    const line = 'backup snapshot demo ./archive --key-file key';
    if (cluster.adminOptions.backendTls)
      expect(await run(tokens.admin, line, 1)).toContain('--backend-tls');
    const env = { UNDERMOON_BACKEND_TLS: String(cluster.adminOptions.backendTls) };
    expect(await run(tokens.admin, line, 1, env)).toContain('backend_password');
  });

  it('scales in', async () => {
    await cluster.scale({ shards: 4 });
    expect(await run(tokens.operate, 'cluster scale demo --shards 2')).toContain('has 2 shards');
  });

  it('writes what the proxies report when the broker is down', async () => {
    const [member] = await cluster.getMembers();
    process.kill(cluster.broker.pid, 'SIGKILL');
    await cluster.broker.exited;
    const env = { UNDERMOON_CONTROL_PASSWORD_FILE: cluster.credentialFiles!.controlPassword };
    const output = await run(tokens.read, `doctor --bundle --proxy ${member!.address}`, 0, env);
    expect(output).toContain('missing: metadata.json (BROKER_UNREACHABLE)');
    const text = extract(output.trim().split(' ').at(-1)!);
    expect(text).toContain('"timeline.json": "BROKER_UNREACHABLE"');
    expect(text).toContain('"role": "master"');
  });
});

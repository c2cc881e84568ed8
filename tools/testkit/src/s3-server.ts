import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { onProcessExit } from './exit-cleanup.ts';
import { findSeaweedFs } from './find-program.ts';
import { freePorts } from './free-port.ts';
import { until } from './until.ts';

const PARTS = ['s3', 'filer', 'master', 'volume'];
const BUCKET = 'backups';
const CREDENTIALS = { accessKey: 'test-key', secretKey: 'test/secret+key' };
const IDENTITIES = [
  { name: 'test', credentials: [CREDENTIALS], actions: ['Read', 'Write', 'List'] },
];

/** An S3 server on loopback that checks signatures. */
export interface S3Server extends AsyncDisposable {
  readonly endpoint: string;
  /** The name of an empty bucket. */
  readonly bucket: string;
  /** The `AWS_*` variables that give access to the bucket. */
  readonly env: Readonly<Record<string, string>>;
}

/** Starts SeaweedFS and waits until it accepts writes. Throws if it is not installed. */
export async function startS3Server(): Promise<S3Server> {
  const program = findSeaweedFs();
  if (program === null) throw new Error('SeaweedFS not found: set UNDERMOON_SEAWEEDFS to its path');
  const cwd = await mkdtemp(path.join(tmpdir(), 'undermoon-s3-'));
  await writeFile(path.join(cwd, 's3.json'), JSON.stringify({ identities: IDENTITIES }));
  const ports = await freePorts(8);
  const flags = [
    ...PARTS.flatMap((part, i) => [
      `-${part}.port=${ports[i]}`,
      `-${part}.port.grpc=${ports[i + 4]}`,
    ]),
    `-dir=${cwd}`,
    '-ip=127.0.0.1',
    '-master.peers=none',
    '-master.volumeSizeLimitMB=64',
    '-volume.max=100',
    '-filer.localSocket=filer.sock',
    '-s3',
    '-s3.config=s3.json',
    '-s3.localSocket=s3.sock',
    '-s3.port.iceberg=0',
  ];
  const child = spawn(program, [`-logdir=${cwd}`, 'server', ...flags], { cwd, stdio: 'ignore' });
  const exited = once(child, 'exit');
  const forget = onProcessExit(() => child.kill('SIGKILL'));
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
    forget();
    // The location of these sockets is not configurable.
    for (const [i, part] of PARTS.entries())
      await rm(`/tmp/seaweedfs-${part}-grpc-${ports[i + 4]}.sock`, { force: true });
    await rm(cwd, { recursive: true, force: true });
  };
  const endpoint = `http://127.0.0.1:${ports[0]}`;
  try {
    await until(
      'SeaweedFS accepts writes',
      () => createBucket(endpoint, `http://127.0.0.1:${ports[1]}`),
      { timeoutMs: 120_000 },
    );
  } catch (error) {
    await stop();
    throw error;
  }
  const env = {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: CREDENTIALS.accessKey,
    AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretKey,
  };
  return { endpoint, bucket: BUCKET, env, [Symbol.asyncDispose]: stop };
}

/** A bucket is a folder of the filer, whose API needs no signature. */
async function createBucket(endpoint: string, filer: string): Promise<boolean> {
  await fetch(endpoint, { method: 'HEAD' });
  const probe = `${filer}/buckets/${BUCKET}/probe`;
  const written = await fetch(probe, { method: 'PUT', body: 'probe' });
  return written.ok && (await fetch(probe, { method: 'DELETE' })).ok;
}

import { randomUUID } from 'node:crypto';
import { findSeaweedFs, startS3Server, type S3Server } from '@undermoon/testkit';
import { beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { openStore } from '../src/store/open-store.ts';
import { DATA, testStoreContract } from './store-contract.ts';

describe.skipIf(findSeaweedFs() === null)('S3 store on SeaweedFS', { timeout: 180_000 }, () => {
  let server: S3Server;
  const createStore = () => openStore(`s3://${server.bucket}/a b+c/${randomUUID()}/`);

  beforeAll(async () => {
    server = await startS3Server();
    return () => server[Symbol.asyncDispose]();
  }, 180_000);

  beforeEach(() => {
    const env = { AWS_ENDPOINT_URL_S3: '', AWS_SESSION_TOKEN: '', ...server.env };
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  });

  testStoreContract(createStore);

  it('lists more than one page', async () => {
    const store = createStore();
    const names = Array.from({ length: 1010 }, (_, i) => `t/${i % 7}/log/${i}`);
    for (const name of names) await store.put(name, DATA);
    expect(await store.list('')).toEqual(names.toSorted());
  });

  it('reports a wrong secret', async () => {
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wrong');
    await expect(createStore().get('a')).rejects.toThrow(/SignatureDoesNotMatch.*credentials/);
  });

  it('does not mistake a missing bucket for a missing object', async () => {
    const store = openStore('s3://missing/demo');
    await expect(store.get('a')).rejects.toThrow(/NoSuchBucket.*Create the bucket/);
    await expect(store.list('')).rejects.toThrow('NoSuchBucket');
  });
});

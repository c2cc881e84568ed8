import { randomUUID } from 'node:crypto';
import { createS3Store, type ObjectStore } from '@undermoon/backup';
import { startFaultRelay, startS3Server, type S3Server } from '@undermoon/testkit';
import { onTestFinished } from 'vitest';

export const ONE_WAY_MS = 40;

/** One site's way to the store. */
interface StoreLink {
  readonly store: ObjectStore;
  /** The same for a command. */
  readonly env: Readonly<Record<string, string>>;
  /** The requests so far. A listing counts as LIST. */
  readonly counts: Map<string, number>;
  /** The paths of the uploads so far. A listing would lack the deltas that have been merged. */
  readonly uploads: readonly string[];
  /** Loses what is in flight, and refuses later requests. */
  cutOff(): void;
}

/** An archive at the standby's site. */
export interface SharedArchive {
  /** For the standby. */
  readonly near: StoreLink;
  /** For the primary, with 80 ms per round trip. */
  readonly far: StoreLink;
}

/** Starts SeaweedFS until the test ends. Returns a function that creates locations in it. */
export async function startSharedStore(): Promise<() => Promise<SharedArchive>> {
  const server = await startS3Server();
  onTestFinished(() => server[Symbol.asyncDispose](), 60_000);
  return async () => {
    const prefix = randomUUID();
    return { near: await link(server, prefix, 0), far: await link(server, prefix, ONE_WAY_MS) };
  };
}

async function link(server: S3Server, prefix: string, delayMs: number): Promise<StoreLink> {
  const counts = new Map<string, number>();
  const uploads: string[] = [];
  const relay = await startFaultRelay({
    target: { port: Number(new URL(server.endpoint).port) },
    intercept: () => (bytes) => {
      const [, method, path = '', query] =
        /^(GET|PUT) (\/[^\s?]*)(\?list)?/.exec(bytes.toString('latin1', 0, 400)) ?? [];
      const name = query === undefined ? method : 'LIST';
      if (name !== undefined) counts.set(name, (counts.get(name) ?? 0) + 1);
      if (name === 'PUT') uploads.push(path);
      return { bytes };
    },
  });
  onTestFinished(() => relay.close());
  relay.delay(delayMs);
  const endpoint = `http://${relay.address}`;
  const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } =
    server.env;
  const credentials = { accessKeyId, secretAccessKey };
  return {
    store: createS3Store({ bucket: server.bucket, prefix, endpoint, credentials }),
    env: { ...server.env, AWS_ENDPOINT_URL: endpoint, AWS_ENDPOINT_URL_S3: endpoint },
    counts,
    uploads,
    cutOff() {
      relay.refuse(true);
      relay.cut();
    },
  };
}

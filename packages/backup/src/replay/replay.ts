// This process acts as the master of the scratch server. A replica expires nothing and skips the commands that
// fail, so it ends up with the data that a replica of the archived server had.
import assert from 'node:assert/strict';
import type { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import net from 'node:net';

import type { Archive, History } from '../archive/archive.ts';
import {
  RejectionSampler,
  type LogLink,
  type LogSender,
  type Rejections,
} from './rejected-commands.ts';
import { acceptReplica, type ReplicaLink } from './replica-link.ts';
import { rewriteLog } from './rewrite-log.ts';
import {
  ScratchError,
  withScratchServer,
  type ScratchOptions,
  type ScratchServer,
} from './scratch-server.ts';

interface ReplayOptions extends ScratchOptions {
  /** All histories of the operation, so that the first replay picks a server that suits them all. */
  readonly histories?: readonly History[];
  /** Called with the size of each piece of the history that was sent. */
  readonly onBytes?: ((count: number) => void) | undefined;
  /** Called with the contents of each of the history's segments. */
  readonly onSegment?: ((index: number, bytes: Buffer) => void) | undefined;
}

const SETTINGS = {
  'repl-diskless-load': 'swapdb',
  'repl-diskless-sync': 'yes',
  'repl-diskless-sync-delay': '0',
  // No pings are sent while the store is slow or the result is being read.
  'repl-timeout': '604800',
  'proto-max-bulk-len': '4gb',
  'client-query-buffer-limit': '8gb',
};
const CONNECT_TIMEOUT_MS = 60_000;
const STOPPED =
  "stopped during the replay. Check that it has the memory for one shard, and the cluster's modules";

/**
 * Replays a history on a scratch server, and runs `work` while that has the result. If the server rejects commands, the
 * history is replayed twice. `work` can continue the log. The archive's signal aborts it.
 * @throws BackupError REPLAY, FILE, INTERRUPTED, or an error of `Archive.read`
 */
export async function withReplay<T>(
  archive: Archive,
  history: History,
  options: ReplayOptions,
  work: (server: ScratchServer, rejections: Rejections, log: LogLink) => Promise<T>,
): Promise<T> {
  const sampler = new RejectionSampler();
  const first = await replay(
    archive,
    history,
    { ...options, sender: sampler },
    async (server, log) => {
      await sampler.sample(server);
      return sampler.count === 0
        ? { result: await work(server, { named: [], unnamedCount: 0 }, log) }
        : { finder: await sampler.createFinder(server, history.root.database ?? 0) };
    },
  );
  if (first.finder === undefined) return first.result;
  const { finder } = first;
  return replay(
    archive,
    history,
    { ...options, sender: finder, onBytes: undefined, onSegment: undefined },
    async (server, log) => work(server, await finder.finish(server), log),
  );
}

async function replay<T>(
  archive: Archive,
  history: History,
  options: ReplayOptions & { readonly sender: LogSender },
  work: (server: ScratchServer, log: LogLink) => Promise<T>,
): Promise<T> {
  const { histories = [history] } = options;
  // Replication needs TCP, which other local users can reach. They lack the password, and cannot take over as master
  // because the port stays bound for as long as the server replicates.
  const password = randomBytes(20).toString('hex');
  const sockets = new Set<net.Socket>();
  const disconnect = (): void => sockets.forEach((socket) => socket.destroy());
  const master = net.createServer({ noDelay: true }, (socket) => {
    sockets.add(socket.on('close', () => sockets.delete(socket)));
    void acceptReplica(socket, password, () => new ScratchError(STOPPED))
      .catch(() => null)
      .then((link) => (link !== null && master.emit('link', link)) || socket.destroy());
  });
  await once(master.listen(0, '127.0.0.1'), 'listening');
  archive.signal?.addEventListener('abort', disconnect);
  try {
    return await withScratchServer(histories, options, archive.signal, async (server) => {
      const settings = { ...history.timeline.encodings, ...SETTINGS, masterauth: password };
      for (const setting of Object.entries(settings))
        await server.call('CONFIG', 'SET', ...setting);
      try {
        const link = await connectReplica(master, server, archive.signal);
        const log = await sendHistory(link, archive, history, { ...options, server });
        return await work(server, log);
      } finally {
        disconnect();
      }
    });
  } finally {
    archive.signal?.removeEventListener('abort', disconnect);
    master.close();
    disconnect();
  }
}

function connectReplica(
  master: net.Server,
  server: ScratchServer,
  signal?: AbortSignal,
): Promise<ReplicaLink> {
  const bound = master.address();
  assert(typeof bound === 'object' && bound !== null);
  const { address, port } = bound;
  let timer: NodeJS.Timeout;
  return new Promise<ReplicaLink>((resolve, reject) => {
    const problem = `did not connect to ${address}:${port}. It must share this network namespace`;
    timer = setTimeout(() => reject(new ScratchError(problem)), CONNECT_TIMEOUT_MS);
    once(master, 'link', { signal }).then(([link]: ReplicaLink[]) => link && resolve(link), reject);
    server.call('REPLICAOF', address, `${port}`).catch(reject);
  }).finally(() => clearTimeout(timer));
}

async function sendHistory(
  log: ReplicaLink,
  archive: Archive,
  { root, segments, settledOffset = Infinity }: History,
  {
    onBytes,
    onSegment,
    sender,
    server,
  }: ReplayOptions & { sender: LogSender; server: ScratchServer },
): Promise<LogLink> {
  await log.sendSnapshot(randomBytes(20).toString('hex'), archive.readSnapshot(root), onBytes);
  let [segmentStart, index] = [root.start, 0];
  for await (const segment of archive.readLog(segments)) {
    await sender.send(rewriteLog(segment, settledOffset - segmentStart), log, server);
    segmentStart += segment.length;
    onSegment?.(index++, segment);
    onBytes?.(segment.length);
  }
  await log.drain();
  return log;
}

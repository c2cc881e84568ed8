import { once } from 'node:events';
import net from 'node:net';
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { TLS_HANDSHAKE_BYTE, TlsContext } from '@undermoon/runtime/node';
import {
  chooseSeed,
  createTestTls,
  readTlsFiles,
  seededRandom,
  type SeededRandom,
  sizeForTier,
  type TestTls,
} from '@undermoon/testkit';
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { RecordingLogger } from '../control/control-fixture.ts';
import { ManagedShard, POLL } from '../lease/managed-shard.ts';
import { connectTo, connectToControl, PRODUCTION_DEFAULTS } from '../program-proxy.ts';
import { query } from '../use-replicated.ts';
import { startProxy, startSide } from './tls-fixture.ts';

let tls: TestTls;

beforeAll(async () => {
  tls = await createTestTls();
  return () => tls[Symbol.asyncDispose]();
});

async function openSocket(address: string): Promise<net.Socket> {
  const socket = net.connect(Number(address.split(':')[1]), '127.0.0.1');
  socket.on('error', () => undefined);
  await once(socket, 'connect');
  return socket;
}

/** Starts a TLS client whose output goes to `write` instead of a socket. */
function createWiretap(write: (bytes: Buffer) => void): { wire: Duplex; client: Duplex } {
  const wire = new Duplex({
    read: () => undefined,
    write(bytes: Buffer, _encoding, done) {
      write(bytes);
      done();
    },
  });
  const client = connect({ ...readTlsFiles(tls.options), socket: wire });
  return { wire, client: client.on('error', () => undefined) };
}

test('a storm of handshakes delays neither the control plane nor the lease', async () => {
  const logger = new RecordingLogger();
  const options = { ...PRODUCTION_DEFAULTS, tls: tls.options, backendTls: true, logger };
  const [master, replica] = await Promise.all([startSide(options), startSide(options)]);
  const shard = await ManagedShard.start(master.side, replica.side, {
    tls: readTlsFiles(tls.options),
    leaseMs: 5000,
  });
  const { version } = shard.sync;
  const from = logger.lines.length;
  await using coordinator = await connectToControl(replica.proxy);
  const hello = await new Promise<Buffer>(createWiretap);
  const sockets = await Promise.all(
    Array.from({ length: 100 }, () => openSocket(replica.proxy.address)),
  );
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()));
  await expect.poll(() => replica.proxy.clientCount, POLL).toBe(sockets.length);

  let handshakes = 0;
  const started = sockets.map((socket) => once(socket, 'data').then(() => handshakes++));
  for (const socket of sockets) socket.write(hello);
  await Promise.race(started);
  // The proxy shares this event loop, so the count depends on iterations, not on the speed of the machine.
  expect(await query(coordinator, 'UMCTL HEARTBEAT')).toContain('lease_epoch');
  // A new control connection does not queue behind the clients.
  await using broker = await connectToControl(replica.proxy);
  expect(await query(broker, 'UMCTL HEARTBEAT')).toContain('lease_epoch');
  expect(handshakes).toBeLessThan(sockets.length / 2);
  await Promise.all(started);

  await using client = await connectTo(master.proxy);
  expect(await query(client, 'SET key 1')).toBe('OK');
  expect(shard.sync).toMatchObject({ inSync: [{ node: shard.replica.server }], version });
  expect(logger.lines.slice(from).filter(({ message }) => message.includes('lease'))).toEqual([]);
});

test('a handshake starts only once its ClientHello is complete, however it is split', async () => {
  const proxy = await startProxy({ tls: tls.options });
  const handshake = vi.spyOn(TlsContext.prototype, 'handshake');
  onTestFinished(() => handshake.mockRestore());
  const hello = await new Promise<Buffer>(createWiretap);
  const message = hello.subarray(5);
  // The first record ends inside the message's header.
  const records = [message.subarray(0, 2), message.subarray(2)].map((part) =>
    Buffer.concat([hello.subarray(0, 3), Buffer.of(part.length >> 8, part.length & 0xff), part]),
  );
  const split = Buffer.concat(records);
  const stalled = await Promise.all(
    [1, 5, 7, 12, split.length - 1].map(async (length) => {
      const socket = await openSocket(proxy.address);
      onTestFinished(() => void socket.destroy());
      await new Promise((resolve) => socket.write(split.subarray(0, length), resolve));
      return { socket, rest: split.subarray(length) };
    }),
  );

  await using client = await connectTo(proxy);
  expect(await query(client, 'PING')).toBe('PONG');
  expect(handshake).toHaveBeenCalledOnce();
  for (const { socket, rest } of stalled) {
    socket.write(rest);
    const reply = await new Promise<Buffer>((resolve) => socket.once('data', resolve));
    expect(reply[0]).toBe(TLS_HANDSHAKE_BYTE);
  }
});

function mutate(bytes: Buffer, random: SeededRandom): Buffer {
  const at = random.int(bytes.length);
  const noise = Buffer.from(Array.from({ length: 1 + random.int(300) }, () => random.int(256)));
  return random.pick([
    () => bytes.subarray(0, at),
    () => Buffer.from(bytes).fill(random.int(256), at, at + 1),
    () => Buffer.concat([bytes.subarray(0, at), noise, bytes.subarray(at)]),
    () => Buffer.concat([bytes, bytes]),
    () => Buffer.concat([bytes.subarray(0, 5), Buffer.alloc(40_000, noise)]),
    () => noise,
  ])();
}

/** Runs a real TLS client, corrupts one of its writes, and disconnects. */
async function runCorruptedClient(address: string, random: SeededRandom): Promise<void> {
  const socket = await openSocket(address);
  const corrupted = random.int(4);
  let writes = 0;
  const { wire, client } = createWiretap((bytes) => {
    if (writes > corrupted) return;
    if (writes++ < corrupted) socket.write(bytes);
    else if (random.chance(0.7)) socket.end(mutate(bytes, random));
    else socket.write(mutate(bytes, random), () => socket.resetAndDestroy());
  });
  socket.on('data', (bytes) => wire.push(bytes));
  const ping = (): void => void client.write('PING\r\n');
  client.on('secureConnect', ping).on('data', ping);
  await new Promise((resolve) => socket.once('close', resolve));
  client.destroy();
}

const SEED = chooseSeed(process.env['PROXY_SEED']);

test.each(['allow', 'require'] as const)(
  `corrupted handshakes and records leave no connection behind in mode %s (seed ${SEED})`,
  { timeout: 600_000 },
  async (mode) => {
    const proxy = await startProxy({
      ...PRODUCTION_DEFAULTS,
      tls: { ...tls.options, mode, authClients: 'optional' },
    });
    await using bystander = await connectTo(proxy);
    const random = seededRandom(SEED);
    for (let round = 0; round < sizeForTier({ full: 6, long: 1000 }); round++) {
      const clients = Array.from({ length: 10 }, (_, i) => random.fork(`${round}/${i}`));
      await Promise.all(clients.map((forked) => runCorruptedClient(proxy.address, forked)));
      expect(await query(bystander, 'PING')).toBe('PONG');
    }
    await expect.poll(() => proxy.clientCount, POLL).toBe(1);
  },
);

import { execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { LAB_DIR } from '../chaos/enter-lab.ts';

const HEADER_BYTES = 12;
const TYPE_A = 1;
const FLAGS_ANSWER = 0x8180;
const NXDOMAIN = 3;
/** A pointer to the name in the question, type A, class IN, a TTL of 0, and the length of the address. */
const RECORD_PREFIX = [0xc0, HEADER_BYTES, 0, TYPE_A, 0, 1, 0, 0, 0, 0, 0, 4];

/**
 * Makes this process the lab's DNS server, in place of a container engine's. An engine forwards the names of stopped
 * containers to the machine's resolver.
 * @param addresses The IPv4 address of each name. The map may change.
 * @param isOffline Leaves unknown names unanswered, as when that resolver is unreachable.
 */
export async function startNameServer(
  ip: string,
  addresses: Pick<ReadonlyMap<string, string>, 'get'>,
  isOffline: boolean,
): Promise<void> {
  const socket = createSocket('udp4');
  socket.on('message', (query, { port, address }) => {
    const labels: string[] = [];
    let at = HEADER_BYTES;
    for (let length = query[at] ?? 0; length > 0; length = query[at] ?? 0) {
      labels.push(query.toString('latin1', at + 1, (at += 1 + length)));
    }
    const found = addresses.get(labels.join('.'));
    if (found === undefined && isOffline) return;
    const hasRecord = found !== undefined && query.readUInt16BE(at + 1) === TYPE_A;
    const record = hasRecord ? [...RECORD_PREFIX, ...found.split('.').map(Number)] : [];
    const reply = Buffer.concat([query.subarray(0, at + 5), Buffer.from(record)]);
    reply.writeUInt16BE(FLAGS_ANSWER | (found === undefined ? NXDOMAIN : 0), 2);
    reply.writeUInt16BE(hasRecord ? 1 : 0, 6);
    reply.writeUInt32BE(0, 8);
    socket.send(reply, port, address);
  });
  await once(socket.bind(53, ip), 'listening');
  const file = `${LAB_DIR}/resolv.conf`;
  writeFileSync(file, `nameserver ${ip}\noptions ndots:0\n`);
  execFileSync('mount', ['--bind', file, '/etc/resolv.conf']);
}

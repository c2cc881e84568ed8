// UMCTL CHECKLINKS tests whether this proxy can reach other proxies and servers, to reveal problems such as a firewall
// before a failover depends on the link. The broker names the targets, because only it knows the spares and the servers
// of other proxies.
import type { Buffer } from 'node:buffer';
import {
  encodeLinkCheck,
  estimateClockOffset,
  getAddressHost,
  isUnknownSubcommand,
  type LinkResult,
  type LinkTarget,
  parseLinkTargets,
  toLinkError,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { withDeadline, type Clock } from '@undermoon/runtime';
import { isLoopbackHost } from '@undermoon/runtime/node';
import { decodeArg, writeError } from '../control/command-args.ts';
import type { ControlCall } from '../control/control-state.ts';
import type { Connector, ControlClientOptions } from '../sockets/connector.ts';
import { checkDiskFull } from './disk-space.ts';
import type { ControlState } from './member-state.ts';
import { readConfig } from './replication/server-queries.ts';

/** The timeouts allow for one lost SYN, which is sent again after a second. */
const LIMITS = { connectTimeoutMs: 1200, commandTimeoutMs: 1200, replyBytesMax: 4096 };
const ANONYMOUS = { credentials: null, logins: null };
/**
 * A burst of TLS handshakes delays clients and lease renewals, so each check waits for the previous one. These limits
 * keep silent targets from delaying the result.
 */
const PACING = { eachMs: 80, totalMs: 1300 };

/** The result of one connection. Only this proxy's own Redis servers get the optional measurements. */
interface Contact {
  readonly reply: ControlResult;
  /** How far the server's clock is ahead of this proxy's. */
  readonly clockOffsetMs?: number;
  readonly isDiskFull?: boolean | undefined;
}

/** Handles UMCTL CHECKLINKS: opens a new connection to each target, and tries a second time if that fails. */
export function handleCheckLinks(
  state: ControlState,
  { args, writer }: ControlCall,
): Promise<Buffer> | void {
  const targets = parseLinkTargets(decodeArg(args, 2) ?? '');
  if (!targets.ok) return writeError(writer, `ERR invalid targets: ${targets.message}`);
  const { clock, announceAddress, clientAddresses } = state.options;
  const standalone = clientAddresses?.standalone;
  // A port on another interface, such as the loopback one, is not meant for the other hosts.
  const isShared = standalone && getAddressHost(standalone) === getAddressHost(announceAddress);
  const standaloneAddress = isShared ? standalone : null;
  const [time, startedAt] = [clock.now(), clock.monotonicMs()];
  const waitMs = Math.min(PACING.eachMs, Math.floor(PACING.totalMs / targets.value.length));
  // Resolves when the next check may start: the previous one has ended, or has run for `waitMs`.
  let turn: Promise<unknown> = Promise.resolve();
  const checks = targets.value.map(async (target) => {
    const attempt = turn.then(() => checkLink(state, target));
    turn = turn.then(() => withDeadline(clock, waitMs, attempt, () => null));
    const first = await attempt;
    return first.error === null ? first : checkLink(state, target);
  });
  return Promise.all(checks).then((results) => {
    const durationMs = clock.monotonicMs() - startedAt;
    return writer.bulk(encodeLinkCheck({ time, durationMs, standaloneAddress, results })).take();
  });
}

/** Tests one link. Most error replies prove that it works, but a control port must also accept the command. */
async function checkLink(state: ControlState, target: LinkTarget): Promise<LinkResult> {
  const { reply, ...measured } = await contact(state, target);
  const isDenied = target.port === 'control' ? isNotLegacy : isConnectionDenied;
  const works = reply.ok || (reply.code === 'ERROR_REPLY' && !isDenied(reply.message));
  return { ...target, error: works ? null : toLinkError(reply), ...measured };
}

/** Sends a harmless command that suits the kind of port, over a new connection. */
async function contact(state: ControlState, { port, name, address }: LinkTarget): Promise<Contact> {
  const { clock, peers, servers } = state.options;
  const connect = async (
    connector: Connector,
    options: Partial<ControlClientOptions>,
    use: (client: RedisControlClient) => Promise<Contact>,
  ): Promise<Contact> => {
    const client = connector.createClient({
      ...LIMITS,
      clock,
      address,
      // Test this very port. The connector would otherwise choose which port of a proxy to use.
      isDirect: true,
      ...options,
    });
    const result = await use(client);
    client.destroy();
    return result;
  };
  if (port === 'redis') {
    if (state.replication.roles.some(({ nodeAddress }) => nodeAddress === address))
      return connect(servers, {}, (client) => inspectServer(state, client, address));
    // Replicas log in with credentials that only their master's proxy has. QUIT needs none, and logs nothing.
    return connect(servers, ANONYMOUS, send('QUIT'));
  }
  // UMCTL without a subcommand needs no login, and appears in no statistics.
  if (port !== 'control') return connect(peers, ANONYMOUS, send('UMCTL'));
  // UMCTL ENDPOINT needs the same permission as a lease request.
  const query = send('UMCTL', 'ENDPOINT');
  const direct = await connect(peers, {}, query);
  if (direct.reply.ok || direct.reply.code !== 'CONNECT_REFUSED') return direct;
  // A proxy of undermoon 0.6 has only its cluster port. `name` is the address of that port. The refusal stands unless
  // the reply there shows that old version.
  const { reply } = await connect(peers, { address: name, isDirect: false }, query);
  return reply.ok || isNotLegacy(reply.message) ? direct : { reply };
}

function send(...args: string[]): (client: RedisControlClient) => Promise<Contact> {
  return async (client) => ({ reply: await client.call(args) });
}

/** Returns false only for the error with which undermoon 0.6 rejects a UMCTL subcommand that it does not know. */
function isNotLegacy(error: string): boolean {
  return !isUnknownSubcommand(error);
}

/** Checks whether an error refuses the connection itself. Any other error reply shows that the port is served. */
function isConnectionDenied(error: string): boolean {
  return /^DENIED|max number of clients|TLS required/.test(error);
}

/** Measures the clock of one of this proxy's servers, and checks its disk if it runs on the same host. */
async function inspectServer(
  { options: { clock, announceAddress } }: ControlState,
  client: RedisControlClient,
  address: string,
): Promise<Contact> {
  const measured = await measureClock(client, clock);
  const host = getAddressHost(address);
  const isLocal = isLoopbackHost(host) || host === getAddressHost(announceAddress);
  const directory = isLocal && measured.reply.ok ? await readConfig(client, 'dir') : null;
  if (directory === null) return measured;
  return { ...measured, isDiskFull: await checkDiskFull(directory, clock) };
}

async function measureClock(client: RedisControlClient, clock: Clock): Promise<Contact> {
  const opened = await client.connect();
  if (!opened.ok) return { reply: opened };
  const [sentAt, startedAt] = [clock.now(), clock.monotonicMs()];
  const reply = await client.request(['TIME']);
  if (!reply.ok || reply.value.type !== 'array') return { reply };
  const [seconds = NaN, micros = NaN] = reply.value.items.map((item) => Number(getReplyText(item)));
  const time = seconds * 1000 + micros / 1000;
  if (!Number.isFinite(time)) return { reply };
  return {
    reply,
    clockOffsetMs: estimateClockOffset(sentAt, time, clock.monotonicMs() - startedAt),
  };
}

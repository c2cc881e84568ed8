import {
  encodeLinkTargets,
  estimateClockOffset,
  isUnknownSubcommand,
  parseLinkCheck,
  toLinkError,
  type LinkCheck,
  type LinkError,
  type LinkTarget,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import { createProxyClient, type ProxyAccess } from './proxy-command.ts';

const CONNECT_TIMEOUT_MS = 1200;
/** How long to wait for a proxy's check. It tries each target twice, with 1.2 s for connecting and again for the reply. */
const CHECK_TIMEOUT_MS = 7000;

/** The outcome of `UMCTL CHECKLINKS`. */
export interface ProxyLinks {
  /** Why the broker's own link to the proxy is broken, or `null`. */
  readonly error: LinkError | null;
  /** With the offset of the proxy's clock from the broker's. Absent if the proxy runs undermoon 0.6.2. */
  readonly check?: LinkCheck & { readonly clockOffsetMs: number };
}

/** Has a proxy check its links to the targets. Like the proxy, it tries a second time to connect. */
export async function checkLinks(
  proxy: NodeAddress,
  targets: readonly LinkTarget[],
  access: ProxyAccess,
  clock: Clock,
): Promise<ProxyLinks> {
  const client = createProxyClient(proxy, access, CONNECT_TIMEOUT_MS, CHECK_TIMEOUT_MS);
  const links = await requestCheck(client, targets, clock);
  client.destroy();
  return links;
}

async function requestCheck(
  client: RedisControlClient,
  targets: readonly LinkTarget[],
  clock: Clock,
): Promise<ProxyLinks> {
  const first = await client.connect();
  const opened = first.ok ? first : await client.connect();
  if (!opened.ok) return { error: toLinkError(opened) };
  const [sentAt, startedAt] = [clock.now(), clock.monotonicMs()];
  const reply = await client.request(['UMCTL', 'CHECKLINKS', encodeLinkTargets(targets)]);
  if (!reply.ok) return { error: isUnknownSubcommand(reply.message) ? null : toLinkError(reply) };
  const elapsedMs = clock.monotonicMs() - startedAt;
  const parsed = parseLinkCheck(getReplyText(reply.value) ?? '');
  if (!parsed.ok) return { error: toLinkError(parsed) };
  const { time, durationMs } = parsed.value;
  const clockOffsetMs = estimateClockOffset(sentAt, time, Math.max(0, elapsedMs - durationMs));
  return { error: null, check: { ...parsed.value, clockOffsetMs } };
}

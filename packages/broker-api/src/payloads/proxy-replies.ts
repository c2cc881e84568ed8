import { z } from 'zod';

/** The commands whose replies `GET /proxies/status` relays. None of them changes anything or reveals a secret. */
export const STATUS_COMMANDS: readonly string[] = [
  'UMCTL GETEPOCH',
  'UMCTL INFOREPL',
  'UMCTL REPORT',
];

/** A RESP reply as JSON. Errors become `null`. */
export type RelayedReply = string | number | null | readonly RelayedReply[];

/** Replies by command, such as `UMCTL GETEPOCH`. */
export type ProxyReplies = Readonly<Record<string, RelayedReply>>;

// Not recursive, which limits the depth. `UMCTL INFOREPL` has two levels.
const scalar = z.union([z.string(), z.number(), z.null()]);
const reply = z.union([scalar, z.array(z.union([scalar, z.array(scalar)]))]);

/** Parses `{"replies": {...}}`, which is `null` if the proxy did not respond or rejected the broker's login. */
export const proxyRepliesSchema: z.ZodType<{ readonly replies: ProxyReplies | null }> = z.object({
  replies: z.record(z.string(), reply).nullable(),
});

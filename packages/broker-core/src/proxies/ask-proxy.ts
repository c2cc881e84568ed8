import type { NodeAddress } from '@undermoon/cluster-meta';
import { RedisControlClient, type ControlResult } from '@undermoon/resp/node';

/** Proxies that are asked at the same time. */
export const ASKED_MAX = 64;

const TIMEOUT_MS = 1000;
const REPLY_BYTES_MAX = 16 * 1024 * 1024;

/** Sends one command to a proxy over a new connection, after logging in with the control password if there is one. */
export async function askProxy(
  address: NodeAddress,
  args: readonly string[],
  password: string | null,
  connectTimeoutMs: number = TIMEOUT_MS,
): Promise<ControlResult> {
  const client = new RedisControlClient({
    address,
    credentials: password === null ? null : { username: 'undermoon', password },
    connectTimeoutMs,
    commandTimeoutMs: TIMEOUT_MS,
    replyBytesMax: REPLY_BYTES_MAX,
  });
  const result = await client.call(args);
  client.destroy();
  return result;
}

/** Asks about several things, at most ASKED_MAX at a time. Answers are in the order of the questions. */
export async function askEach<Q, A>(
  questions: readonly Q[],
  ask: (question: Q) => Promise<A>,
): Promise<A[]> {
  const answers: A[] = [];
  for (let from = 0; from < questions.length; from += ASKED_MAX) {
    const batch = questions.slice(from, from + ASKED_MAX);
    answers.push(...(await Promise.all(batch.map((question) => ask(question)))));
  }
  return answers;
}

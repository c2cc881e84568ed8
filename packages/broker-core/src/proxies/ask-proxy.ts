import { connect } from 'node:net';
import { hostOf, portOf, type NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, RespProtocolError, ValueDecoder, type RespValue } from '@undermoon/resp';

/** Proxies that are asked at the same time. */
export const ASKED_MAX = 64;

const TIMEOUT_MS = 1000;
/** What a reply may take in all, however steadily its bytes come. */
const REPLY_TIMEOUT_MS = 2000;
const REPLY_LIMITS = { bulkBytesMax: 256 * 1024, arrayLengthMax: 64 * 1024, nestingDepthMax: 8 };

/**
 * Sends a proxy one command and returns its reply, which may be an error; one second for connecting and for each part
 * of the reply, unless connecting is given less. `login` goes ahead of it. Null when it cannot be reached, or what comes is no reply.
 */
function exchange(
  address: NodeAddress,
  words: readonly string[],
  connectTimeoutMs: number,
  login: Buffer | null,
): Promise<RespValue | null> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(REPLY_TIMEOUT_MS);
    const socket = connect({ host: hostOf(address), port: portOf(address), signal });
    const decoder = new ValueDecoder(REPLY_LIMITS);
    let isLoggingIn = login !== null;
    const finish = (reply: RespValue | null): void => {
      socket.destroy();
      resolve(reply);
    };
    socket.setTimeout(connectTimeoutMs, () => finish(null));
    socket.on('error', () => finish(null));
    socket.on('end', () => finish(null));
    socket.on('connect', () => {
      socket.setTimeout(TIMEOUT_MS);
      if (login !== null) socket.write(login);
      socket.write(encodeCommand(words));
    });
    socket.on('data', (chunk: Buffer) => {
      try {
        decoder.push(chunk);
        let reply = decoder.next();
        if (reply !== undefined && isLoggingIn) {
          isLoggingIn = false;
          // A refusal is the answer to the order, too.
          if (reply.type !== 'error') reply = decoder.next();
        }
        if (reply !== undefined) finish(reply);
      } catch (error) {
        if (!(error instanceof RespProtocolError)) throw error;
        finish(null);
      }
    });
  });
}

/**
 * Sends a proxy one command, after logging in with `controlPassword` if there is one.
 * @returns The reply, or `null` if the proxy is unreachable or rejects the credentials.
 */
export async function askProxy(
  address: NodeAddress,
  words: readonly string[],
  controlPassword: string | null,
  connectTimeoutMs: number = TIMEOUT_MS,
): Promise<RespValue | null> {
  const login =
    controlPassword === null ? null : encodeCommand(['AUTH', 'undermoon', controlPassword]);
  const reply = await exchange(address, words, connectTimeoutMs, login);
  return reply?.type === 'error' && /^(?:NOAUTH|WRONGPASS)\b/.test(reply.value) ? null : reply;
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

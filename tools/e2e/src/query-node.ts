import { RawClient, within } from '@undermoon/testkit';

const TIMEOUT_MS = 10_000;

type Reply = Awaited<ReturnType<RawClient['command']>>;

/** Sends one command on a new connection. */
export async function queryNode(address: string, ...args: readonly string[]): Promise<Reply> {
  await using client = await RawClient.connect(address, TIMEOUT_MS);
  return await within(`${address}: ${args.join(' ')}`, client.command(...args), TIMEOUT_MS);
}

/** Like `queryNode`, but returns the reply as text and throws on an error reply. */
export async function queryText(address: string, ...args: readonly string[]): Promise<string> {
  const reply = await queryNode(address, ...args);
  if (reply.type === 'error') throw new Error(`${address}: ${args.join(' ')}: ${reply.value}`);
  if (reply.type === 'bulk' || reply.type === 'verbatim') return reply.value.toString();
  if (reply.type === 'simple' || reply.type === 'integer') return String(reply.value);
  throw new Error(`${address}: ${args.join(' ')}: unexpected reply type ${reply.type}`);
}

/** Sends a command such as INFO or CLUSTER INFO and parses its `name:value` lines. */
export async function queryFields(
  address: string,
  ...args: readonly string[]
): Promise<ReadonlyMap<string, string>> {
  const text = await queryText(address, ...args);
  return new Map(
    text
      .split('\r\n')
      .filter((line) => line.includes(':'))
      .map((line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 1)]),
  );
}

/** Fetches the epoch of a proxy's metadata. */
export async function proxyEpoch(address: string): Promise<number> {
  return Number(await queryText(address, 'UMCTL', 'GETEPOCH'));
}

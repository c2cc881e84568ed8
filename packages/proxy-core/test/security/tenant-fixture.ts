import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished } from 'vitest';
import type { Authenticate, Grant } from '../../src/index.ts';
import { formatReply } from '../use-replicated.ts';

/** Accepts a grant in JSON as the password, so that each test can choose its own. */
export const grantFromPassword: Authenticate = ({ password }) =>
  // oxlint-disable-next-line typescript/no-unsafe-return -- the proxy validates it
  password.startsWith('{') ? JSON.parse(password) : null;

export async function send(client: RawClient, ...args: string[]): Promise<string> {
  return formatReply(await client.command(...args));
}

/** Sends commands in one write. A string is split at its spaces. */
export async function pipeline(
  client: RawClient,
  ...commands: readonly (string | readonly string[])[]
): Promise<string[]> {
  const lists = commands.map((each) => (typeof each === 'string' ? each.split(' ') : each));
  await client.send(Buffer.concat(lists.map((args) => encodeCommand(args))));
  return (await client.replies(commands.length)).map(formatReply);
}

/** Returns the next push or message. */
export async function receive(client: RawClient): Promise<string> {
  const reply = await client.reply();
  return formatReply('items' in reply ? { type: 'array', items: reply.items } : reply);
}

export function encodeLogin(grant: Grant): string[] {
  return ['AUTH', JSON.stringify(grant)];
}

/** Opens a connection that is closed at the end of the test. */
export async function connect(address: string | null, grant?: Grant): Promise<RawClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  if (grant !== undefined) expect(await send(client, ...encodeLogin(grant))).toBe('OK');
  return client;
}

import path from 'node:path';

import { parseBrokerUrl } from '@undermoon/admin';
import { readRunFile } from '@undermoon/local-cluster';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';

import type { Flag, Invocation } from '../command-line.ts';

const BROKER_FLAG: Flag = {
  name: 'broker',
  value: 'url',
  doc: 'The broker (default: $UNDERMOON_BROKER, else that of "undermoon up" in ./.undermoon, else http://127.0.0.1:7799)',
};

/** The flags of every command that asks a broker. */
export const BROKER_FLAGS: readonly Flag[] = [
  BROKER_FLAG,
  { name: 'json', doc: 'Print JSON, one object for each line' },
];

/** A broker to ask, and how it was chosen. */
export interface BrokerTarget {
  readonly address: NodeAddress;
  readonly url: string;
  readonly chosenBy: string;
  /** What it wants to hear before it changes anything. */
  readonly token: string | null;
}

const DEFAULT_URL = 'http://127.0.0.1:7799';
const RUN_FOLDER = './.undermoon';

/** The broker that a command is meant for. Throws a `CommandError` USAGE for what is not its URL. */
export function resolveBrokerTarget(invocation: Invocation): BrokerTarget {
  // No flag: others on this machine could read it.
  return { ...chooseTarget(invocation), token: invocation.env['UNDERMOON_BROKER_TOKEN'] ?? null };
}

function chooseTarget(invocation: Invocation): Omit<BrokerTarget, 'token'> {
  const flag = invocation.text('broker');
  if (flag !== null) return parseTarget(flag, '--broker');
  const variable = invocation.env['UNDERMOON_BROKER'] ?? '';
  if (variable !== '') return parseTarget(variable, 'UNDERMOON_BROKER');
  const record = readRunFile(path.resolve(RUN_FOLDER));
  if (typeof record !== 'string') return parseTarget(record.broker, `${RUN_FOLDER}/run.json`);
  return parseTarget(DEFAULT_URL, 'the default');
}

/** Asks a broker and closes the connections afterwards. */
export async function withBroker<T>(
  target: BrokerTarget,
  ask: (broker: BrokerClient) => Promise<T>,
): Promise<T> {
  const broker = createBrokerClient({ brokers: [target.address], token: target.token });
  try {
    return await ask(broker);
  } finally {
    await broker.close();
  }
}

function parseTarget(text: string, chosenBy: string): Omit<BrokerTarget, 'token'> {
  const address = parseBrokerUrl(text, chosenBy);
  return { address, url: `http://${address}`, chosenBy };
}

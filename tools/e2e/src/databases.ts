// The storage of databases as documented, written without the product's code so that it can check that code.
import { keySlot, RawClient, within } from '@undermoon/testkit';

/** Returns the slot whose master has a key. */
export function getKeySlot(database: number, key: string): number {
  return keySlot(database === 0 ? key : `${database}`);
}

/** Returns the number that a client's database has on a server. */
export function getServerDatabase(database: number): number {
  return database < 15 ? database : database + 1;
}

/** Opens a connection to a node. */
export type Connect = (address: string) => Promise<RawClient>;

/** Opens a connection within a time limit, with TLS and a login where those are required. */
export type Dial = (address: string, timeoutMs: number) => Promise<RawClient>;

/** Connects without TLS or a login. */
export const dialPlain: Dial = (address, timeoutMs) => RawClient.connect(address, timeoutMs);

/** Returns a function that connects to a standalone port or a server, and selects a database. */
export function connectToDatabase(database: number, timeoutMs: number, dial?: Dial): Connect {
  const handshake = database === 0 ? [] : [['SELECT', `${database}`]];
  return (address) => connectWith(address, handshake, timeoutMs, dial);
}

/** Connects and sends commands. Throws if one of them fails. */
export async function connectWith(
  address: string,
  handshake: readonly (readonly string[])[],
  timeoutMs: number,
  dial: Dial = dialPlain,
): Promise<RawClient> {
  const client = await dial(address, timeoutMs);
  try {
    for (const args of handshake) {
      const reply = await within(`${args[0]}`, client.command(...args), timeoutMs);
      if (reply.type === 'error') throw new Error(`${args[0]}: ${reply.value}`);
    }
  } catch (error) {
    await client.close();
    throw error;
  }
  return client;
}

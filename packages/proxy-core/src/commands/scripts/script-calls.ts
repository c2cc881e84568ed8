import {
  COMMAND_ID,
  isFunctionCall,
  isScriptCall,
  isScriptText,
  wordAt,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { Transaction } from '../../session/transaction.ts';
import type { Client } from '../../request/proxy-context.ts';
import { loadInto } from '../../forwarding/script-loading.ts';
import { digestOfScript } from './script-lookup.ts';
import { ownSlots } from '../../forwarding/own-slots.ts';
import { connectionFor } from '../../forwarding/server-connection.ts';

/**
 * For the fast path: whether the command needs no care because of a script. It runs none, or the server `target` has
 * it.
 */
export function isScriptThere(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  target: number,
): boolean {
  const { scripts, groups } = client.context;
  if (isScriptText(id)) {
    const [start, end] = [scanner.argStart[1]!, scanner.argEnd[1]!];
    if (ownSlots(client.context, target) !== null) return scripts.isDeclaring(bytes, start, end);
    return scripts.wasRun(bytes, start, end);
  }
  if (!isScriptCall(id) && !isFunctionCall(id)) return true;
  const digest = wordAt(bytes, scanner, 1);
  if (isFunctionCall(id)) {
    const { functions } = client.context;
    if (ownSlots(client.context, target) === null) return true;
    return functions.isDeclaring(client, groups[target]!, digest);
  }
  const isReady = groups[target]!.scripts.has(digest);
  return isReady && (scripts.needsNoGuard(digest) || ownSlots(client.context, target) === null);
}

/**
 * Makes sure that the server `target` has the script of a command before the command, or its transaction, comes
 * there. False: the client waits until it is known whether there is such a script.
 */
export function isScriptReady(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  target: number,
): boolean {
  if (isScriptText(id)) noteText(client, scanner, bytes, 1);
  if (!isScriptCall(id)) return true;
  const { groups, scriptLookup } = client.context;
  const group = groups[target];
  const digest = wordAt(bytes, scanner, 1);
  if (group === undefined) return true;
  if (scriptLookup.isAwaited(client, [digest], group)) return false;
  if (client.session.transaction !== null) noteDigest(client, digest);
  else loadInto(client, group, connectionFor(client, group), digest);
  return true;
}

/** Whether SCRIPT EXISTS has to wait until it is known which of its scripts exist. */
export function isWaitingForScripts(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): boolean {
  if (id !== COMMAND_ID.SCRIPT_EXISTS) return false;
  return client.context.scriptLookup.isAwaited(client, digestsOf(scanner, bytes), null);
}

/** Remembers the scripts of a queued SCRIPT command. */
export function noteQueued(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): void {
  if (id === COMMAND_ID.SCRIPT_LOAD) noteText(client, scanner, bytes, 2);
  if (id !== COMMAND_ID.SCRIPT_EXISTS) return;
  for (const digest of digestsOf(scanner, bytes)) noteDigest(client, digest);
}

/** Adds a script that has to be loaded before EXEC. */
function noteDigest(client: Client, digest: string): void {
  const { transaction } = client.session;
  if (transaction !== null && client.context.scripts.has(digest)) transaction.scripts.push(digest);
}

/** Keeps the script that a command contains. */
export function noteText(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  index: number,
): void {
  const { scripts } = client.context;
  const start = scanner.argStart[index] ?? 0;
  const end = scanner.argEnd[index] ?? 0;
  if (scripts.wasRun(bytes, start, end)) return;
  const body = Buffer.from(bytes.subarray(start, end));
  const { transaction } = client.session;
  if (transaction === null) scripts.addRun(digestOfScript(body), body);
  else if (!transaction.isAborted) transaction.scriptTexts.push(body);
}

/** Keeps the scripts that the commands of a transaction contain, because it is executed now. */
export function noteExecuted({ context }: Client, { scriptTexts }: Transaction): void {
  for (const body of scriptTexts) context.scripts.addRun(digestOfScript(body), body);
}

function digestsOf(scanner: RequestScanner, bytes: Buffer): string[] {
  const digests: string[] = [];
  for (let i = 2; i < scanner.argc; i++) digests.push(wordAt(bytes, scanner, i));
  return digests;
}

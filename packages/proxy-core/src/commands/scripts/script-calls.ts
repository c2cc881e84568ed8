import {
  COMMAND_ID,
  isFunctionCall,
  isScript,
  isScriptCall,
  isScriptText,
  readLowerCaseArg,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { Transaction } from '../../session/transaction.ts';
import { readScriptName } from '../../lua/script-name.ts';
import type { Client } from '../../request/context.ts';
import { ensureScriptLoaded } from '../../forwarding/script-loading.ts';
import { hashScript } from './script-lookup.ts';
import { ownSlots } from '../../forwarding/own-slots.ts';
import { getScriptConnection } from '../../peers/script-envelope.ts';
import { isBoundFor } from '../../forwarding/bind-client.ts';

/**
 * Checks whether the fast path can forward a command as it is: it runs no script, or its script is known and needs
 * no guard on server `target`.
 */
export function canForwardScript(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  target: number,
): boolean {
  if (!isScript(id)) return true;
  if (client.session.acl !== null || !isBoundFor(client.session, null)) return false;
  const { scripts, groups } = client.context;
  if (isScriptText(id)) {
    const start = scanner.argStart[1]!;
    const end = scanner.argEnd[1]!;
    if (scripts.usesOnlyDeclaredKeys(bytes, start, end)) return true;
    return ownSlots(client.context, target) === null && scripts.wasRun(bytes, start, end);
  }
  const digest = readScriptName(bytes, scanner);
  if (isFunctionCall(id)) {
    const { functions } = client.context;
    if (ownSlots(client.context, target) === null) return true;
    return functions.isDeclaring(client, groups[target]!, digest);
  }
  const isReady = groups[target]!.scripts.has(digest);
  return isReady && (scripts.needsNoGuard(digest) || ownSlots(client.context, target) === null);
}

/**
 * Ensures that server `target` has a command's script before the command or its transaction is sent.
 * @returns `false` if the client was parked while the script is looked up.
 */
export function isScriptReady(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  target: number,
): boolean {
  if (isScriptText(id)) cacheScriptSource(client, scanner, bytes, 1);
  if (!isScriptCall(id)) return true;
  const { groups, scriptLookup } = client.context;
  const group = groups[target];
  const digest = readScriptName(bytes, scanner);
  if (group === undefined) return true;
  if (scriptLookup.isAwaited(client, [digest], group)) return false;
  if (client.session.transaction !== null) requireScript(client, digest);
  else ensureScriptLoaded(client, group, getScriptConnection(client, group), digest);
  return true;
}

/** Parks the client, and returns `true`, if SCRIPT EXISTS must first look up any of its scripts. */
export function isWaitingForScripts(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): boolean {
  if (id !== COMMAND_ID.SCRIPT_EXISTS) return false;
  return client.context.scriptLookup.isAwaited(client, readDigests(scanner, bytes), null);
}

/** Records the scripts that a queued SCRIPT command refers to. */
export function recordQueuedScripts(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): void {
  if (id === COMMAND_ID.SCRIPT_LOAD) cacheScriptSource(client, scanner, bytes, 2);
  if (id !== COMMAND_ID.SCRIPT_EXISTS) return;
  for (const digest of readDigests(scanner, bytes)) requireScript(client, digest);
}

/** Records a script that must be loaded before EXEC. */
function requireScript(client: Client, digest: string): void {
  const { transaction } = client.session;
  if (transaction !== null && client.context.scripts.has(digest)) transaction.scripts.push(digest);
}

/** Caches the script source in argument `index`. In a transaction, this is deferred until EXEC. */
export function cacheScriptSource(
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
  if (transaction === null) scripts.addRun(hashScript(body), body);
  else if (!transaction.isAborted) transaction.scriptTexts.push(body);
}

/** Caches the script sources of a transaction that is being executed. */
export function cacheTransactionScripts({ context }: Client, { scriptTexts }: Transaction): void {
  for (const body of scriptTexts) context.scripts.addRun(hashScript(body), body);
}

function readDigests(scanner: RequestScanner, bytes: Buffer): string[] {
  const digests: string[] = [];
  for (let i = 2; i < scanner.argc; i++) digests.push(readLowerCaseArg(bytes, scanner, i));
  return digests;
}

import { isScriptCall, isScriptText } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { readScriptName } from '../../lua/script-name.ts';
import type { Client } from '../../request/context.ts';
import { cacheScriptSource } from './script-calls.ts';

/** A script that fails with the error that Redis returns for an unknown digest. */
const UNKNOWN_SCRIPT = Buffer.from("return {err='NOSCRIPT No matching script. Please use EVAL.'}");

/**
 * Returns the source of the script that a command runs or, for a function of `group`, of the equivalent script. The
 * result may be a view of `bytes`.
 * @returns 'waits' if the client was parked while the source is looked up.
 */
export function findScriptSource(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  group: BackendGroup,
): Buffer | 'waits' {
  const { functions, scripts, scriptLookup } = client.context;
  if (isScriptText(id)) {
    cacheScriptSource(client, scanner, bytes, 1);
    return bytes.subarray(scanner.argStart[1], scanner.argEnd[1]);
  }
  const name = readScriptName(bytes, scanner);
  if (isScriptCall(id)) {
    if (scriptLookup.isAwaited(client, [name], null)) return 'waits';
    return scripts.getBody(name) ?? UNKNOWN_SCRIPT;
  }
  const digest = functions.getScriptDigest(client, group, name, true);
  if (digest === 'waits') return digest;
  return scripts.getBody(digest ?? '') ?? UNKNOWN_SCRIPT;
}

import { parseAclFile } from '@undermoon/acl/internal';
import type { ClusterUser } from '@undermoon/cluster-meta';
import { getErrorMessage, type Logger } from '@undermoon/runtime';
import { readTextFile } from '@undermoon/runtime/node';
import { DEFAULT_USER } from '../auth/user-table.ts';
import { ProxyError } from '../errors.ts';
import { checkProtectedMode, type ProtectedModeOptions, type ProxySecrets } from './credentials.ts';

/**
 * Reads the users of `aclFile`, if that is set, and checks that the proxy is protected with them.
 * @throws ProxyError INVALID_OPTION.
 */
export function loadUsers(
  options: ProtectedModeOptions,
  secrets: ProxySecrets,
  logger: Logger,
): readonly ClusterUser[] {
  const { aclFile, upstream } = options;
  if (aclFile !== null && upstream === null)
    throw invalid("requires upstream. The broker stores a cluster's users; see 'undermoon user'");
  const users = aclFile === null ? new Map<string, string>() : readUsers(aclFile, logger);
  if (users.has(DEFAULT_USER) && secrets.client !== null)
    throw invalid(`its user '${DEFAULT_USER}' would override password; remove one of the two`);
  checkProtectedMode(options, secrets, users.get(DEFAULT_USER));
  // An ACL file cannot express these limits. 0 means unlimited.
  const limits = { maxConnections: 0, maxCommandsPerSecond: 0 };
  return Array.from(users, ([name, rules]) => ({ name, rules, ...limits }));
}

function readUsers(file: string, logger: Logger): ReadonlyMap<string, string> {
  let text: string;
  try {
    text = readTextFile(file);
  } catch (error) {
    throw invalid(getErrorMessage(error));
  }
  const parsed = parseAclFile(text);
  if (!parsed.ok) throw invalid(`${file}, ${parsed.message}`);
  const { users, warnings } = parsed.value;
  if (warnings.length > 0) logger.warn({ file, warnings }, 'ignored parts of the ACL file');
  return users;
}

function invalid(reason: string): ProxyError {
  return new ProxyError('INVALID_OPTION', `aclFile: ${reason}`);
}

import type { AclDenial } from '@undermoon/acl';
import {
  commandName,
  isArityOk,
  isOptional,
  lookupCommand,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, RequestScanner } from '@undermoon/resp';
import { findDenial, getRequiredPermissions } from '../../auth/authorize.ts';
import { createPrincipal } from '../../auth/principal.ts';
import { checkDiscoveredRules, checkUserRules } from '../../auth/user-rules.ts';
import { findDiscoveredCommand, getDiscoveryName } from '../../forwarding/discovered-lookup.ts';
import { isDiscoveredArityOk } from '../../protocol/discovered-command.ts';
import { arityReply, byteErrorReply, quotedBytes, REPLY_OK } from '../../protocol/replies.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import type { LocalClient } from '../../request/context.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';

const NAME_BYTES_MAX = 512;

interface DryRun {
  readonly userName: Buffer;
  /** The command to test. `bytes` is its encoding, and `frame` has the positions of the arguments in that. */
  readonly args: readonly Buffer[];
  readonly bytes: Buffer;
  readonly frame: RequestScanner;
  /** Its index in the command table, or a negative number if it is not there. */
  readonly id: number;
  /** The name under which the servers may know a command that is optional or not in the command table. */
  readonly discoveryName: string | null;
}

/** Handles ACL DRYRUN with the same checks that authorize real commands. It records nothing in ACL LOG. */
export function aclDryRun(client: LocalClient, userName: Buffer, args: readonly Buffer[]): void {
  const { context } = client;
  const bytes = encodeCommand(args);
  const frame = new RequestScanner(context.options.limits);
  frame.scan(bytes, 0, bytes.length);
  const id = resolveCommand(bytes, frame);
  const container = lookupCommand(bytes, frame.argStart[0] ?? 0, frame.argEnd[0] ?? 0);
  // An optional command, such as HEXPIRE, is in the table, but only some server versions have it.
  const optionalName = isOptional(id) ? commandName(id) : null;
  const discoveryName = id < 0 ? getDiscoveryName(frame, bytes, container) : optionalName;
  replyWhenDone(client, (done) => {
    const finish = (): void =>
      done(buildReply(client, { userName, args, bytes, frame, id, discoveryName }));
    const names = discoveryName === null ? [] : [discoveryName];
    // Discovery asks the servers to describe the command. It returns `false`, without a callback, if nothing was sent.
    if (!context.discovered.discover(context, names, finish)) finish();
  });
}

function buildReply(client: LocalClient, dryRun: DryRun): Buffer {
  const { context } = client;
  const { userName, args, bytes, frame, id, discoveryName } = dryRun;
  const user = context.options.users.get(userName.toString());
  if (user === null) return createNotFoundError('User', userName);
  // `undefined` means that no discovery is needed, and `null` that the servers do not know the command.
  const command =
    discoveryName === null
      ? undefined
      : findDiscoveredCommand(context, discoveryName, frame, bytes);
  let denial: AclDenial | null;
  if (id >= 0 && command !== null) {
    if (!isArityOk(id, frame.argc)) return arityReply(commandName(id));
    denial = checkUserRules(user.acl, id, bytes, frame);
  } else {
    if (command === null || command === undefined) return createNotFoundError('Command', args[0]);
    if (!isDiscoveredArityOk(command, frame.argc)) return arityReply(command.name);
    denial = checkDiscoveredRules(user.acl, command, bytes, frame);
  }
  // Apart from ACL rules, commands such as UMCTL need permissions of the proxy's own.
  const required = getRequiredPermissions(id, bytes, frame);
  const error = findDenial(createPrincipal(context.options, user), required);
  const text =
    denial === null
      ? error?.toString('latin1', error.indexOf(' ') + 1).trimEnd()
      : `This user has no permissions to ${describeDenial(denial, args)}`;
  if (text === undefined) return REPLY_OK;
  return encodeClientReply(client, (writer) => writer.bulk(Buffer.from(text, 'latin1')));
}

function describeDenial({ reason, command, index }: AclDenial, args: readonly Buffer[]): string {
  if (reason === 'command') return `run the '${command}' command`;
  if (reason === 'sort-by' || reason === 'sort-get')
    return 'read all keys, which the patterns of SORT need';
  // `index` is the denied argument. 0 means that no single one is to blame.
  if (index === 0) return `access every ${reason} that this '${command}' command could use`;
  return `access the '${args[index]?.toString('latin1', 0, NAME_BYTES_MAX)}' ${reason}`;
}

function createNotFoundError(kind: string, name: Buffer | undefined): Buffer {
  return byteErrorReply(`ERR ${kind} '${quotedBytes(name, NAME_BYTES_MAX)}' not found`);
}

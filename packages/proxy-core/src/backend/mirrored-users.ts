// A script has the permissions of its connection's user. So a restricted user is mirrored on the server, and each of
// its scripts is sent between an AUTH as the mirror and an AUTH back. That happens on the client's usual connection, so
// command order, WATCH, key tracking, permits and durability need nothing special. Consecutive scripts of one mirror in
// a batch share the two logins.
//
// A mirror is created ahead of the first script on each socket that uses it. A restart, a failover or a new
// replica therefore needs no reconciliation. If AUTH fails anyway, the script refuses to run (`confined-script.ts`).
import { randomBytes } from 'node:crypto';
import { type AclUser, hashPassword, parseDefinition, type UserDefinition } from '@undermoon/acl';
import { NEWER_KEY_COMMANDS } from '@undermoon/commands';
import { omitEchoedArguments } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { compileRules } from '../auth/grant.ts';
import type { UserTable } from '../auth/user-table.ts';
import { type DiscoveredCommand, parseCommandInfo } from '../protocol/discovered-command.ts';
import { errorReply } from '../protocol/replies.ts';
import { hideMirrorName, MIRROR_PREFIX, parseUserTag } from '../protocol/script-user.ts';
import { buildMirrorRules, type MirrorScope, restrictToTenant } from '../lua/confined-script.ts';
import type { BackendConnection } from './backend-connection.ts';
import { sendOnce, sendTextCommand } from './reply-text.ts';
import { decodeValue } from '../protocol/decode-value.ts';
import type { BackendCredentials } from './backend-handshake.ts';
import { logIn } from './log-in.ts';
import type { MirrorLogin } from './mirror-session.ts';

/** Deleting a user closes its connections, so an outdated mirror is kept until the scripts in flight have run. */
const CLEANUP_DELAY_MS = 1000;
/** Errors that say nothing about the server's support for users. Clients get them as they are. */
const TRANSIENT = /^-(?:BUSY|LOADING|MASTERDOWN) /;
/** A name has the index of the event loop, a random id of its process, the time of creation and a serial number. */
const MIRROR_NAME = new RegExp(`^${MIRROR_PREFIX}(\\d+)-(?:(\\w+)-(\\d+)-)?`);
/** Maximum number of mirrors of an event loop. There is one for each tenant that runs scripts. */
const MIRRORS_MAX = 1000;
/** A mirror is dropped after this time, and created again if it is still needed. */
const LIFETIME_MS = 10 * 60_000;
/** Another proxy's mirror of this age was left behind. The margin allows for clocks that differ. */
const ABANDONED_MS = 60 * 60_000;
const NO_LOGIN: BackendCredentials = { username: null, password: '' };
const NEWER_COMMANDS = [...NEWER_KEY_COMMANDS, 'msetex'];

/** The user on the servers for one version of a user's permissions in one database. */
interface Mirror extends MirrorScope {
  readonly name: string;
  readonly credentials: BackendCredentials;
  /** The ACL user whose rules it has. */
  readonly userName: string;
  /** On the monotonic clock. */
  readonly createdMs: number;
  readonly user: UserDefinition;
  readonly rules: readonly string[];
  /** The rules are part of the tag, so they never change. */
  readonly isGranted: boolean;
  /** For a tenant, the number of newer commands that were known when the rules were built. Otherwise `null`. */
  newerCount: number | null;
  /** The user that the rules were last compared with. */
  acl: AclUser;
}

/** The outcome of creating a mirror: the error reply for the client, or `null` if the script may be sent. */
type Outcome = Buffer | null;

interface MirrorOptions {
  readonly users: UserTable;
  readonly clock: Clock;
  readonly upstream: object | null;
  readonly upstreamScriptUsers: boolean;
}

const NOT_ALLOWED = errorReply(
  'NOPERM scripts of restricted users need ACL users on the upstream servers: set upstream_script_users to let the proxy create them',
);

/** The mirrored users of one event loop. */
export class MirroredUsers {
  readonly #options: MirrorOptions;
  readonly #loopIndex: number;
  readonly #loopCount: number;
  readonly #owner = randomBytes(6).toString('hex');
  #serialNumber = 0;
  /** By user tag, oldest first. */
  readonly #mirrors = new Map<string, Mirror>();
  /** The outcome for each client that has waited, until its command is dispatched again. */
  readonly #outcomes = new WeakMap<object, Outcome>();
  /** Those of `NEWER_COMMANDS` that any server has had. */
  readonly #newer = new Map<string, DiscoveredCommand>();
  #needsCleanup = false;
  /** The next cleanup, and the mirrors that have been current since it was scheduled. */
  #cleanup: { readonly atMs: number; readonly kept: string[] } | null = null;

  constructor(
    options: MirrorOptions,
    { loopIndex, loopCount }: { readonly loopIndex: number; readonly loopCount: number },
  ) {
    this.#options = options;
    this.#loopIndex = loopIndex;
    this.#loopCount = loopCount;
    options.users.onChange(() => {
      if (!mayCreateUsers(options)) return;
      const hasRestricted = options.users.list().some(({ acl }) => !acl.isUnrestricted);
      this.#needsCleanup ||= hasRestricted || this.#mirrors.size > 0;
    });
  }

  /**
   * Creates the mirror for a user tag before a client's script is sent or queued. A client waits at most once per
   * command.
   * @returns 'parked' if the command will be dispatched again, the error reply if the server cannot have the mirror,
   * or `null` to continue.
   */
  prepare(
    client: { park(): void; unpark(): void },
    connection: BackendConnection,
    tag: string,
  ): Outcome | 'parked' {
    if (!mayCreateUsers(this.#options)) return NOT_ALLOWED;
    const outcome = this.#outcomes.get(client);
    if (outcome !== undefined) {
      this.#outcomes.delete(client);
      return outcome;
    }
    const mirror = connection.options.kind.confinesScripts ? null : this.#find(tag);
    if (mirror === null || connection.mirrors.confirmed.has(mirror)) return null;
    const resume = (reply: string | null): void => {
      this.#outcomes.set(client, toOutcome(reply));
      client.unpark();
    };
    const create = (current: Mirror): boolean =>
      this.#create(connection, current, current.rules, (reply) => {
        if (isUnknownName(reply)) this.#createForOlder(connection, current, resume);
        else resume(reply);
      });
    // A tenant's mirror lists its commands, and a server rejects a rule for one that it does not have.
    const isSent =
      mirror.newerCount === null
        ? create(mirror)
        : sendOnce(connection, ['COMMAND', 'INFO', ...NEWER_COMMANDS], (reply) => {
            this.#addNewerCommands(reply);
            const current = reply === null ? null : this.#find(tag);
            if (current === null || !create(current)) resume(null);
          });
    if (!isSent) return null;
    client.park();
    return 'parked';
  }

  /**
   * Calls `send`, and runs the commands that it sends on `connection` as the mirror for a user tag. Another proxy reads
   * the tag from the commands instead.
   * @param isTransaction Creates the mirror again first. If it was deleted, only the scripts of the transaction would
   * fail.
   */
  runAs<T>(
    connection: BackendConnection,
    tag: string | null,
    send: () => T,
    isTransaction = false,
  ): T {
    const mirror = tag === null || connection.options.kind.confinesScripts ? null : this.#find(tag);
    if (mirror === null) return send();
    const session = connection.mirrors;
    if (isTransaction || session.login?.mirror !== mirror) session.leave();
    const login = session.login ?? this.#logIn(connection, mirror, isTransaction);
    session.login = null;
    try {
      return send();
    } finally {
      // Commands that wait for a connection can fail or be rerouted one by one, so they do not share a login.
      if (connection.state === 'ready') session.login = login;
      else login?.leave();
    }
  }

  /** Returns `null` if the connection accepts no commands. */
  #logIn(connection: BackendConnection, mirror: Mirror, createsAgain: boolean): MirrorLogin | null {
    let isOlder = false;
    if (createsAgain || !connection.mirrors.confirmed.has(mirror)) {
      this.#create(connection, mirror, mirror.rules, (reply) => (isOlder = isUnknownName(reply)));
    }
    let isMirror = false;
    const isSent = logIn(connection, mirror.credentials, (reply) => {
      isMirror = reply === '+OK';
      if (isMirror) connection.mirrors.confirmed.add(mirror);
      else if (reply !== null) {
        // No connection has confirmed the copy, so the next script creates the mirror again.
        if (this.#mirrors.get(mirror.tag) === mirror) this.#mirrors.set(mirror.tag, { ...mirror });
        if (isOlder) this.#createForOlder(connection, mirror, () => undefined);
      }
    });
    return isSent ? { mirror, leave: () => logInAgain(connection, () => isMirror) } : null;
  }

  /**
   * Deletes outdated mirrors, and those of earlier processes, shortly after a change. Called on every tick.
   * @param getServers Returns a control connection to each of the proxy's own servers.
   */
  tick(nowMs: number, getServers: () => readonly BackendConnection[]): void {
    this.#evict();
    if (this.#cleanup === null && this.#needsCleanup) {
      this.#needsCleanup = false;
      this.#cleanup = { atMs: nowMs + CLEANUP_DELAY_MS, kept: this.#listCurrent() };
    }
    if (this.#cleanup === null || nowMs < this.#cleanup.atMs) return;
    const { kept } = this.#cleanup;
    this.#cleanup = null;
    for (const server of getServers()) this.#deleteStale(server, kept);
  }

  /** Reads a reply to COMMAND INFO. After an error, tenants' scripts are limited to the commands known so far. */
  #addNewerCommands(reply: string | null): void {
    if (reply === null) return;
    const value = decodeValue(Buffer.from(`${reply}\r\n`, 'latin1'));
    for (const command of value === undefined ? [] : parseCommandInfo(value)) {
      // A renamed command has its original name here.
      if (command !== null && NEWER_COMMANDS.includes(command.name))
        this.#newer.set(command.name, command);
    }
  }

  /** Drops the oldest mirrors if there are too many, or their lifetime is over. */
  #evict(): void {
    const oldestMs = this.#options.clock.monotonicMs() - LIFETIME_MS;
    for (const { tag, name, createdMs } of this.#mirrors.values()) {
      if (this.#mirrors.size <= MIRRORS_MAX && createdMs > oldestMs) return;
      this.#mirrors.delete(tag);
      this.#cleanup?.kept.push(name);
      this.#needsCleanup = true;
    }
  }

  /** The name has no quotes, because CONFIG REWRITE would write a file that the server cannot read. */
  #createName(userName: string): string {
    const seconds = Math.floor(this.#options.clock.now() / 1000);
    const id = [this.#loopIndex, this.#owner, seconds, this.#serialNumber++].join('-');
    return `${MIRROR_PREFIX}${id}:${userName.replaceAll(/["']/g, '_')}`;
  }

  /** Returns the mirror with the current permissions of a tag's user, or `null` if there is no such user. */
  #find(tag: string): Mirror | null {
    const { users } = this.#options;
    const existing = this.#mirrors.get(tag);
    const isCurrent = (existing?.newerCount ?? this.#newer.size) === this.#newer.size;
    if (isCurrent && existing !== undefined) {
      if (existing.isGranted || existing.acl === users.get(existing.userName)?.acl) return existing;
    }
    const parsed = parseUserTag(tag);
    const granted = parsed?.rules ?? null;
    const acl = granted === null ? users.get(parsed?.name ?? '')?.acl : compileRules(granted);
    this.#mirrors.delete(tag);
    const definition = acl === undefined ? null : parseDefinition(acl.definition);
    if (parsed === null || acl === undefined || definition?.ok !== true) return null;
    const { tenant } = parsed;
    const keyPrefix = tenant?.keyPrefix ?? '';
    const scope = { tag, keyPrefix, channelPrefix: tenant?.channelPrefix ?? '' };
    const user =
      tenant === null
        ? definition.value
        : restrictToTenant(definition.value, [...this.#newer.values()]);
    const newerCount = tenant === null ? null : this.#newer.size;
    const rules = buildMirrorRules(user, scope);
    const name = this.#createName(parsed.name);
    // A change of passwords keeps the mirror.
    const mirror =
      existing?.rules.join(' ') === rules.join(' ')
        ? Object.assign(existing, { acl, newerCount })
        : {
            ...scope,
            name,
            userName: parsed.name,
            createdMs: this.#options.clock.monotonicMs(),
            credentials: { username: name, password: randomBytes(16).toString('hex') },
            user,
            isGranted: granted !== null,
            rules,
            newerCount,
            acl,
          };
    this.#mirrors.set(tag, mirror);
    return mirror;
  }

  #create(
    connection: BackendConnection,
    mirror: Mirror,
    rules: readonly string[],
    callback: (reply: string | null) => void,
  ): boolean {
    const login = ['reset', 'on', `#${hashPassword(mirror.credentials.password)}`];
    return sendOnce(connection, ['ACL', 'SETUSER', mirror.name, ...login, ...rules], (reply) => {
      if (reply === '+OK' && !connection.mirrors.confirmed.has(mirror)) {
        connection.mirrors.confirmed.add(mirror);
        this.#needsCleanup = true;
      }
      callback(reply);
    });
  }

  /**
   * Creates a mirror without the commands and categories that the server does not have. It tries each name on a
   * disabled user. The result is never remembered, because the server may have more commands after a restart.
   */
  #createForOlder(
    connection: BackendConnection,
    mirror: Mirror,
    callback: (reply: string | null) => void,
  ): void {
    const { root, selectors } = mirror.user;
    const rules = [root, ...selectors].flatMap(({ commandRules }) => commandRules);
    const pending = new Set(rules.map(({ name }) => name));
    const unknownNames = new Set<string>();
    let isLost = false;
    const finish = (): void => {
      const known = buildMirrorRules(mirror.user, { ...mirror, unknownNames });
      if (isLost || !this.#create(connection, mirror, known, callback)) callback(null);
    };
    const probe = this.#createName('probe');
    for (const name of pending) {
      const isSent = sendOnce(
        connection,
        ['ACL', 'SETUSER', probe, 'reset', `+${name}`],
        (reply) => {
          if (isUnknownName(reply)) unknownNames.add(name);
          isLost ||= reply === null;
          pending.delete(name);
          if (pending.size === 0) finish();
        },
      );
      if (!isSent) pending.delete(name);
    }
    if (pending.size === 0) finish();
  }

  #deleteStale(server: BackendConnection, kept: readonly string[]): void {
    sendTextCommand(server, ['ACL', 'USERS'], (reply) => {
      const current = new Set([...kept, ...this.#listCurrent()]);
      const lines = Buffer.from(reply ?? '', 'latin1')
        .toString()
        .split('\r\n');
      const stale = lines.filter((name) => !current.has(name) && this.#mayDelete(name));
      if (stale.length > 0) sendTextCommand(server, ['ACL', 'DELUSER', ...stale]);
    });
  }

  /**
   * On the proxy's own servers, each event loop is responsible for the mirrors with its index, even if an earlier
   * process had more loops. Upstream servers also have the mirrors of other running proxies.
   */
  #mayDelete(name: string): boolean {
    const [, index, owner, seconds] = MIRROR_NAME.exec(name) ?? [];
    const { upstream, clock } = this.#options;
    if (upstream === null) return Number(index) % this.#loopCount === this.#loopIndex;
    return owner === this.#owner || Number(seconds) * 1000 < clock.now() - ABANDONED_MS;
  }

  #listCurrent(): string[] {
    return [...this.#mirrors.keys()].flatMap((tag) => this.#find(tag)?.name ?? []);
  }
}

/** Upstream servers belong to someone else, so changing their users needs consent. */
function mayCreateUsers({ upstream, upstreamScriptUsers }: MirrorOptions): boolean {
  return upstream === null || upstreamScriptUsers;
}

function isUnknownName(reply: string | null): boolean {
  return reply?.endsWith(': Unknown command or category name in ACL') === true;
}

/** After a lost reply the script is sent anyway, so that it waits or fails like any other command. */
function toOutcome(reply: string | null): Outcome {
  if (reply === null || reply === '+OK') return null;
  if (TRANSIENT.test(reply)) return errorReply(reply.slice(1));
  const cause = hideMirrorName(omitEchoedArguments(reply.slice(1)));
  return errorReply(
    `ERR scripts of restricted users need a server on which the proxy can create ACL users, but ACL SETUSER failed: ${cause}`,
  );
}

/** Switches back to the proxy's own user. The connection is closed if it would remain logged in as a mirror. */
function logInAgain(connection: BackendConnection, isMirror: () => boolean): void {
  const { address, logger, logins } = connection.options;
  const abort = (): void => queueMicrotask(() => connection.abort('lost'));
  const isSent = logIn(connection, logins()[0] ?? NO_LOGIN, (reply) => {
    if (reply === null || reply === '+OK' || !isMirror()) return;
    logger.warn({ address, reason: reply }, 'failed to log in to the server again after a script');
    abort();
  });
  if (!isSent) abort();
}

// A script has the permissions of its connection's user. So users are mirrored on the servers, and scripts are sent on
// connections that are logged in as a mirror. Each of those creates its mirror first (`bind-steps.ts`), so a restart, a
// failover or a new replica needs no reconciliation.
//
// The rules of a mirror never change. Deleting a user closes its connections, so an outdated mirror is first retired,
// and deleted once no connection and no command in flight has it.
//
// A mirror is thus an ACL user on a server with the rights of a client's user. A binding pairs it with a database.
import { randomBytes } from 'node:crypto';
import { type AclUser, formatDefinition, parseDefinition } from '@undermoon/acl';
import { COMMAND_NAMES, isScript } from '@undermoon/commands';
import type { Clock } from '@undermoon/runtime';
import type { UserTable } from '../auth/user-table.ts';
import { isInMirror } from '../lua/mirror-rules.ts';
import { type Binding, getBinding, type Mirror, type ScriptUser } from '../protocol/binding.ts';
import { errorReply } from '../protocol/replies.ts';
import { MIRROR_PREFIX } from '../protocol/script-user.ts';
import type { BackendConnection } from './backend-connection.ts';
import { sendTextCommand } from './reply-text.ts';

/** The time between two looks for retired mirrors that can be deleted. */
const CLEANUP_INTERVAL_MS = 1000;
/** A name has the index of the event loop, a random id of its process, the time of creation and a serial number. */
const MIRROR_NAME = new RegExp(`^${MIRROR_PREFIX}(\\d+)-(?:(\\w+)-(\\d+)-)?`);
/** Maximum number of current mirrors of an event loop. There is one for each tenant that runs scripts. */
const MIRRORS_MAX = 1000;
/** A mirror is retired after this time, and replaced if it is still needed. */
const LIFETIME_MS = 10 * 60_000;
/** Another proxy's mirror of this age was left behind. The margin allows for clocks that differ. */
const ABANDONED_MS = 60 * 60_000;

const NOT_ALLOWED = errorReply(
  'NOPERM scripts of restricted users need ACL users on the upstream servers: set upstream_script_users to let the proxy create them',
);

interface Entry {
  readonly binding: Binding;
  readonly mirror: Mirror;
  /** When the mirror was created, on the monotonic clock. */
  readonly createdMs: number;
}

interface MirrorOptions {
  readonly users: UserTable;
  readonly clock: Clock;
  /** Set if the proxy is in front of servers that it does not manage. */
  readonly upstream: object | null;
  /** The operator's consent to create mirrors on those servers. */
  readonly upstreamScriptUsers: boolean;
}

/** The parts of an event loop that the cleanup needs. */
interface MirrorUse {
  /** Returns the bindings of all connections, and of the clients that are in the middle of a command. */
  listBindings(): ReadonlySet<Binding>;
  /** Returns a control connection to each of the proxy's own servers. */
  listServers(): readonly BackendConnection[];
}

/** Caches the results of `formatScriptRules`. */
const rulesByUser = new WeakMap<AclUser, string>();

/** Returns a user's definition without its login, so that a change of passwords keeps the mirror. */
export function formatScriptRules(acl: AclUser): string {
  let rules = rulesByUser.get(acl);
  if (rules === undefined) {
    const parsed = parseDefinition(acl.definition);
    if (!parsed.ok) throw new Error(`invalid definition of a user: ${parsed.message}`);
    const login = { isEnabled: true, hasNoPassword: false, passwordHashes: new Set<string>() };
    rules = formatDefinition({ ...parsed.value, ...login });
    rulesByUser.set(acl, rules);
  }
  return rules;
}

/** The mirrored users of one event loop. */
export class MirroredUsers {
  /**
   * True if the proxy may create mirrors. Upstream servers belong to someone else, so changing their users needs
   * consent.
   */
  readonly isEnabled: boolean;
  readonly #options: MirrorOptions;
  readonly #loopIndex: number;
  readonly #loopCount: number;
  /** A random id in the names of this instance's mirrors, which tells them from those of other processes. */
  readonly #owner = randomBytes(6).toString('hex');
  #serialNumber = 0;
  /** The mirrors that clients may start to use, by database and user, oldest first. */
  readonly #current = new Map<string, Entry>();
  /** Retired mirrors that a connection or a command may still use, so that they must not be deleted yet. */
  #retired: Entry[] = [];
  /** True if the next cleanup should search the servers for mirrors to delete. */
  #needsCleanup = false;
  /** The `DataLoop.nowMs` at which the next cleanup is due. */
  #nextCleanupMs = 0;

  constructor(
    options: MirrorOptions,
    { loopIndex, loopCount }: { readonly loopIndex: number; readonly loopCount: number },
  ) {
    this.isEnabled = options.upstream === null || options.upstreamScriptUsers;
    this.#options = options;
    this.#loopIndex = loopIndex;
    this.#loopCount = loopCount;
    if (this.isEnabled) options.users.onChange(() => this.#retireOutdated());
  }

  /** Returns the error for a script that needs a mirror if there cannot be any, or else `null`. */
  check(): Buffer | null {
    return this.isEnabled ? null : NOT_ALLOWED;
  }

  /** Returns the binding for a user's scripts in a database. Its mirror is not retired. */
  getBinding(database: number, user: ScriptUser): Binding {
    const { kind, name, rules, tenant } = user;
    const key = JSON.stringify([database, kind, name, rules, tenant]);
    const existing = this.#current.get(key);
    if (existing !== undefined) return existing.binding;
    const mirror: Mirror = {
      user,
      name: this.#createName(name),
      password: randomBytes(16).toString('hex'),
      // By command id, 1 if the client may send it as the mirror, and so needs no other connection for it.
      commands: Uint8Array.from(COMMAND_NAMES, (_, id) =>
        Number(isScript(id) || isInMirror(user, id)),
      ),
      // Set once a connection has logged in as the mirror.
      isConfirmed: false,
      isRetired: false,
    };
    const binding = { database, slot: getBinding(database).slot, mirror };
    this.#current.set(key, { binding, mirror, createdMs: this.#options.clock.monotonicMs() });
    this.#needsCleanup = true;
    return binding;
  }

  /** Retires the oldest mirrors, and deletes unused ones and those of earlier processes. Called on every tick. */
  tick(nowMs: number, use: MirrorUse): void {
    const oldestMs = this.#options.clock.monotonicMs() - LIFETIME_MS;
    for (const [key, entry] of this.#current) {
      if (this.#current.size <= MIRRORS_MAX && entry.createdMs > oldestMs) break;
      this.#retire(key, entry);
    }
    if (nowMs < this.#nextCleanupMs) return;
    this.#nextCleanupMs = nowMs + CLEANUP_INTERVAL_MS;
    if (this.#needsCleanup) for (const server of use.listServers()) this.#deleteStale(server);
    this.#needsCleanup = false;
    if (this.#retired.length === 0) return;
    const used = use.listBindings();
    const kept = this.#retired.filter(({ binding }) => used.has(binding));
    // The mirrors that are no longer in use are deleted from the servers by the next cleanup.
    this.#needsCleanup = kept.length < this.#retired.length;
    this.#retired = kept;
  }

  /** Retires the mirrors whose user has been deleted or has other rules now. */
  #retireOutdated(): void {
    const { users } = this.#options;
    // With restricted users, an earlier process may have left mirrors on the servers.
    this.#needsCleanup ||= users.list().some(({ acl }) => !acl.isUnrestricted);
    for (const [key, entry] of this.#current) {
      const { name, rules, tenant } = entry.mirror.user;
      const acl = users.get(name)?.acl;
      // A tenant's rules can come from `authenticate` instead of the user table, so a missing user proves nothing.
      const mayBeGranted = acl === undefined && tenant !== null;
      // `rules` is `null` for a mirror with all rights, which does not depend on the user's definition.
      if (rules !== null && !mayBeGranted && rules !== (acl && formatScriptRules(acl)))
        this.#retire(key, entry);
    }
  }

  /** Makes clients leave a mirror before their next command. It is deleted once nothing uses it. */
  #retire(key: string, entry: Entry): void {
    entry.mirror.isRetired = true;
    entry.mirror.commands.fill(0);
    this.#current.delete(key);
    this.#retired.push(entry);
  }

  /** The name has no quotes, because CONFIG REWRITE would write a file that the server cannot read. */
  #createName(userName: string): string {
    const seconds = Math.floor(this.#options.clock.now() / 1000);
    const id = [this.#loopIndex, this.#owner, seconds, this.#serialNumber++].join('-');
    return `${MIRROR_PREFIX}${id}:${userName.replaceAll(/["']/g, '_')}`;
  }

  /** Deletes the mirrors on a server that this event loop is responsible for and no longer uses. */
  #deleteStale(server: BackendConnection): void {
    sendTextCommand(server, ['ACL', 'USERS'], (reply) => {
      const entries = [...this.#current.values(), ...this.#retired];
      const kept = new Set(entries.map(({ mirror }) => mirror.name));
      const lines = Buffer.from(reply ?? '', 'latin1')
        .toString()
        .split('\r\n');
      const stale = lines.filter((name) => !kept.has(name) && this.#mayDelete(name));
      if (stale.length > 0) sendTextCommand(server, ['ACL', 'DELUSER', ...stale]);
    });
  }

  /**
   * On the proxy's own servers, each event loop is responsible for the mirrors with its index, even if an earlier
   * process had more loops. Upstream servers also have the mirrors of other running proxies.
   */
  #mayDelete(name: string): boolean {
    // For a user that is no mirror, these are `undefined`, and every comparison below is false.
    const [, index, owner, seconds] = MIRROR_NAME.exec(name) ?? [];
    const { upstream, clock } = this.#options;
    if (upstream === null) return Number(index) % this.#loopCount === this.#loopIndex;
    return owner === this.#owner || Number(seconds) * 1000 < clock.now() - ABANDONED_MS;
  }
}

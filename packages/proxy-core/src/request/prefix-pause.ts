// Pauses the keys whose prefix rules change. See docs/design/migration-and-backup.md#prefix-rules.
//
// Commands remember the slots of their keys while they wait. So before a key moves, all that use it have to end.
//
// Invariant: once a change has left the phase `pausing`, and `countBusy` has returned 0, this loop sends no command for
// a moving key to a server.
import { formatPrefixChange, listMovingPrefixes } from '@undermoon/cluster-meta';
import { KeyPositions, locateKeys, resolveCommand } from '@undermoon/commands';
import { KeyPlacement } from '@undermoon/slots';
import { errorReply } from '../protocol/replies.ts';
import { SLOW_PATH } from '../session/session.ts';
import type { Client, PrefixPause, PrefixRules } from './context.ts';

const REPLY_MOVING = errorReply('TRYAGAIN keys of the transaction are moving to another shard');

export class LoopPrefixPause implements PrefixPause {
  /** `null` until the proxy serves a cluster. */
  #rules: PrefixRules | null = null;
  #moving = new KeyPlacement([]);
  /** The clients whose commands in flight may use a moving key. */
  readonly #busy = new Set<Client>();
  readonly #isPeer: (client: Client) => boolean;

  constructor(isPeer: (client: Client) => boolean) {
    this.#isPeer = isPeer;
  }

  get isOn(): boolean {
    return this.#rules?.prefixChange !== undefined;
  }

  get isSealed(): boolean {
    return this.isOn && this.#rules?.prefixChange?.phase !== 'pausing';
  }

  isMoving(key: Uint8Array, start = 0, end: number = key.length): boolean {
    return this.#moving.findPrefix(key, start, end) !== null;
  }

  useRules(rules: PrefixRules | null, listClients: () => readonly Client[]): void {
    const [before, wasOn, wasSealed] = [this.#rules, this.isOn, this.isSealed];
    this.#rules = rules;
    if (nameRules(before) === nameRules(rules)) return;
    // A proxy without a master can miss a whole change.
    const stopped = wasSealed ? this.#moving.prefixes : [];
    const changed = before && rules ? listMovingPrefixes(before, rules.keyPrefixes ?? []) : [];
    const missed = changed.filter((prefix) => !stopped.includes(prefix));
    const moving = rules === null ? [] : listMovingPrefixes(rules);
    const isNew =
      missed.length > 0 ||
      (this.isOn && !wasOn) ||
      moving.some((prefix) => !this.#moving.prefixes.includes(prefix));
    const endsAll = missed.length > 0 || (this.isSealed && (isNew || !wasSealed));
    this.#moving = new KeyPlacement([...moving, ...missed]);
    for (const client of listClients()) {
      if (this.isOn) client.session.slowPath |= SLOW_PATH.MOVING_KEYS;
      else client.session.slowPath &= ~SLOW_PATH.MOVING_KEYS;
      const isPeer = this.#isPeer(client);
      if (isNew && !isPeer && !client.session.isInternal) this.#busy.add(client);
      if (endsAll || (isNew && !isPeer)) this.#endWaits(client);
    }
    this.#dropFinished();
    if (endsAll) for (const client of this.#busy) if (!this.#isPeer(client)) client.destroy();
    if (!this.isOn) this.#busy.clear();
    this.#moving = new KeyPlacement(moving);
  }

  countBusy(change: string): number {
    if (formatPrefixChange(this.#rules?.prefixChange) !== change) return 1;
    this.#dropFinished();
    return this.#busy.size;
  }

  mustFinish(client: Client): boolean {
    if (client.pendingReplies > 0) return this.#busy.has(client);
    this.#busy.delete(client);
    return false;
  }

  #endWaits(client: Client): void {
    const { session, watching } = client;
    const { transaction } = session;
    const queued = session.database === 0 ? (transaction?.forwarded ?? []) : [];
    if (queued.some(({ command }) => this.#hasMovingKey(client, command)))
      transaction?.abort(REPLY_MOVING);
    if (watching?.keys.some((key) => this.isMoving(Buffer.from(key, 'latin1'))) === true)
      watching.invalidate();
    if (this.#isBlocked(client)) this.#busy.add(client);
  }

  /** A blocked command ends as at its timeout, so that the worker's next one waits. That can miss, and is repeated. */
  #dropFinished(): void {
    for (const client of this.#busy) {
      const isIdle = client.pendingReplies === 0 && client.isAccepting;
      if (!client.isClosed && this.#isBlocked(client))
        client.blocked?.unblock('TIMEOUT', () => undefined);
      else if (client.isClosed || client.blocked !== null || isIdle) this.#busy.delete(client);
    }
  }

  #isBlocked({ blocked, session }: Client): boolean {
    return (
      session.database === 0 && blocked?.listNames?.().some((name) => this.isMoving(name)) === true
    );
  }

  #hasMovingKey({ context: { secondScanner: scanner } }: Client, command: Buffer): boolean {
    scanner.scan(command, 0, command.length);
    const [id, keys] = [resolveCommand(command, scanner), new KeyPositions()];
    // Any argument of a module's command may be a key.
    if (id < 0) for (let index = 1; index < scanner.argc; index++) keys.add(index);
    else locateKeys(id, command, scanner, keys);
    return keys.indexes
      .subarray(0, keys.count)
      .some((index) => this.isMoving(command, scanner.argStart[index], scanner.argEnd[index]));
  }
}

function nameRules(rules: PrefixRules | null): string {
  return `${rules?.keyPrefixes?.join(' ') ?? ''}\n${formatPrefixChange(rules?.prefixChange)}`;
}

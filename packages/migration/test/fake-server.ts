import { encodeCommand } from '@undermoon/resp';

export type Value =
  | { readonly type: 'string'; text: string }
  | { readonly type: 'list'; items: string[] }
  | { readonly type: 'set'; items: Set<string> }
  | { readonly type: 'zset'; items: Map<string, number> };

/** An entry of the fake replication stream: a command that changed data. */
export interface LogEntry {
  readonly frame: Buffer;
  readonly offset: number;
}

/**
 * A minimal model of Redis for testing the sequencer: four value types, state-dependent commands, deletion of empty
 * keys, and a replication log with offsets.
 */
export class FakeServer {
  readonly keys: Map<string, Value> = new Map();
  readonly log: LogEntry[] = [];
  offset = 0;

  /** Runs a command. Throws where Redis would reply with an error. */
  run(args: readonly string[]): void {
    if (!this.#change(args)) return;
    const frame = encodeCommand(args);
    this.offset += frame.length;
    this.log.push({ frame, offset: this.offset });
  }

  /** Returns the value as comparable text, or `null` if the key does not exist. */
  read(key: string): string | null {
    const value = this.keys.get(key);
    if (value === undefined) return null;
    if (value.type === 'string') return `string ${value.text}`;
    const items: string[] = [];
    for (const item of value.items) items.push(JSON.stringify(item));
    return `${value.type} ${(value.type === 'list' ? items : items.toSorted(compare)).join(' ')}`;
  }

  /** Returns a clone of the value for `restore`. */
  dump(key: string): Value | null {
    return structuredClone(this.keys.get(key) ?? null);
  }

  /** Overwrites the key with a result of `dump`. */
  restore(key: string, value: Value | null): void {
    if (value === null) this.keys.delete(key);
    else this.keys.set(key, structuredClone(value));
  }

  /** Executes a command and returns `true` if it changed data. */
  #change(args: readonly string[]): boolean {
    const [name = '', key = '', ...rest] = args;
    const [first = '', second = ''] = rest;
    switch (name) {
      case 'SET':
        this.keys.set(key, { type: 'string', text: first });
        return true;
      case 'APPEND':
        this.#text(key).text += first;
        return true;
      case 'DEL':
        return [key, ...rest].filter((one) => this.keys.delete(one)).length > 0;
      case 'RPUSH':
        return this.#list(key).push(first) > 0;
      case 'LSET': {
        const list = this.keys.get(key);
        if (list?.type !== 'list' || list.items.length <= Number(first)) throw new Error('no such');
        list.items[Number(first)] = second;
        return true;
      }
      case 'LPOP':
        return this.#shrink(key, this.#list(key).shift() !== undefined);
      case 'LTRIM':
        return this.#shrink(key, this.#list(key).splice(Number(second) + 1).length > 0);
      case 'FLUSHALL':
        this.keys.clear();
        return true;
      case 'FUNCTION':
      case 'SWAPDB':
        return true;
      case 'MODULE.ADD':
      case 'SADD':
        return this.#size(key, (items) => items.add(first));
      case 'SREM':
        return this.#shrink(key, this.#set(key).delete(first));
      case 'ZINCRBY':
        this.#scores(key).set(second, (this.#scores(key).get(second) ?? 0) + Number(first));
        return true;
      case 'ZREM':
        return this.#shrink(key, this.#scores(key).delete(first));
      case 'ZREMRANGEBYRANK': {
        const ranked = [...this.#scores(key)].toSorted(
          (a, b) => a[1] - b[1] || (a[0] < b[0] ? -1 : 1),
        );
        const [member] = ranked[Number(first)] ?? [];
        return this.#shrink(key, member !== undefined && this.#scores(key).delete(member));
      }
      default:
        return this.#join(name, key, rest);
    }
  }

  /** Executes a multi-key command. */
  #join(name: string, key: string, rest: readonly string[]): boolean {
    const [other = '', member = ''] = rest;
    const value = this.keys.get(key);
    switch (name) {
      case 'RENAME':
        if (value === undefined) throw new Error('no such key');
        this.keys.delete(key);
        this.keys.set(other, value);
        return true;
      case 'SMOVE':
        if (value?.type !== 'set' || !this.#set(key).delete(member)) return false;
        this.#set(other).add(member);
        return this.#shrink(key, true);
      case 'SUNIONSTORE': {
        const union = rest.flatMap((one) => [...(this.keys.has(one) ? this.#set(one) : [])]);
        this.keys.set(key, { type: 'set', items: new Set(union) });
        return this.#shrink(key, true);
      }
      case 'RPOPLPUSH': {
        const item = this.#list(key).pop();
        if (item !== undefined) this.#list(other).unshift(item);
        return this.#shrink(key, item !== undefined);
      }
      default:
        throw new Error(`${name} is not known`);
    }
  }

  /** Deletes the key if it has become empty. */
  #shrink(key: string, isChanged: boolean): boolean {
    const value = this.keys.get(key);
    if (value === undefined || value.type === 'string') return isChanged;
    const size = value.type === 'list' ? value.items.length : value.items.size;
    if (size === 0) this.keys.delete(key);
    return isChanged;
  }

  #size(key: string, change: (items: Set<string>) => unknown): boolean {
    const items = this.#set(key);
    const before = items.size;
    change(items);
    return items.size !== before;
  }

  #text(key: string): { text: string } {
    const value = this.#value(key, { type: 'string', text: '' });
    if (value.type === 'string') return value;
    throw new Error('WRONGTYPE');
  }

  #list(key: string): string[] {
    const value = this.#value(key, { type: 'list', items: [] });
    if (value.type === 'list') return value.items;
    throw new Error('WRONGTYPE');
  }

  #set(key: string): Set<string> {
    const value = this.#value(key, { type: 'set', items: new Set() });
    if (value.type === 'set') return value.items;
    throw new Error('WRONGTYPE');
  }

  #scores(key: string): Map<string, number> {
    const value = this.#value(key, { type: 'zset', items: new Map() });
    if (value.type === 'zset') return value.items;
    throw new Error('WRONGTYPE');
  }

  #value(key: string, empty: Value): Value {
    const value = this.keys.get(key) ?? empty;
    this.keys.set(key, value);
    return value;
  }
}

const compare = (left: string, right: string): number => (left < right ? -1 : Number(left > right));

// The reply to UMCTL KEYSTATS SPREAD: what it costs that keys which are used together are on different shards.
import type { ClusterName } from '../cluster-name.ts';
import {
  AMOUNT,
  arrayOf,
  BOOLEAN,
  CLUSTER_NAME,
  type JsonOutcome,
  nullable,
  objectOf,
  oneOf,
  readJsonText,
} from './form.ts';
import { NAME } from './key-report.ts';

/** A key that commands have copied to another shard in the last minute, at a cost that others notice. */
export interface CopiedKey {
  /** Escaped, as in `KeyName`. */
  readonly key: string;
  /** The size of its last copy. */
  readonly bytes: number;
  readonly copyCount: number;
  /** True if the last command was refused, because it would have copied too much. */
  readonly isRefused: boolean;
  /** The prefix rule that would end the copies, or `null` if the keys of the command share no prefix. */
  readonly prefix: string | null;
}

/** A script that has run on a cluster with one shard, and what further shards would mean for it. */
export interface SpreadScript {
  /** Its digest, or the name of a function. */
  readonly name: string;
  /**
   * - `keyspace`: it would be refused, because it calls a command such as `KEYS`.
   * - `too-large`: it would be refused, because it would copy too much.
   * - `copies`: each call would copy `key`, which is large, or a list or a stream that may grow.
   * - `computes`: it may use keys that it does not declare, and would run twice to get those of other shards.
   */
  readonly effect: 'keyspace' | 'too-large' | 'copies' | 'computes';
  /** The largest key that it would copy, or else its first key, if it has one. */
  readonly key: string | null;
  /** The size of all keys that it would copy. */
  readonly bytes: number;
  /** The prefix rule that would keep its keys together, or `null` if they share no prefix. */
  readonly prefix: string | null;
}

/** What one proxy has seen of its own clients. */
export interface SpreadReport {
  /** `null` if the proxy belongs to no cluster. */
  readonly cluster: ClusterName | null;
  /** The largest first. */
  readonly copies: readonly CopiedKey[];
  /** Empty unless the cluster has one shard. */
  readonly scripts: readonly SpreadScript[];
}

const COMMON = { bytes: ['bytes', AMOUNT], prefix: ['prefix', nullable(NAME)] } as const;

const COPY = objectOf<CopiedKey>({
  ...COMMON,
  key: ['key', NAME],
  copyCount: ['copy_count', AMOUNT],
  isRefused: ['is_refused', BOOLEAN],
});

const SCRIPT = objectOf<SpreadScript>({
  ...COMMON,
  name: ['name', NAME],
  effect: ['effect', oneOf(['keyspace', 'too-large', 'copies', 'computes'])],
  key: ['key', nullable(NAME)],
});

const REPORT = objectOf<SpreadReport>({
  cluster: ['cluster', nullable(CLUSTER_NAME)],
  copies: ['copies', arrayOf(COPY)],
  scripts: ['scripts', arrayOf(SCRIPT)],
});

/** Encodes the reply to `UMCTL KEYSTATS SPREAD` as JSON. */
export function encodeSpreadReport(report: SpreadReport): string {
  return JSON.stringify(REPORT.write(report));
}

/** Parses the reply to `UMCTL KEYSTATS SPREAD`. A name that is not printable ASCII is an error. */
export function parseSpreadReport(text: string): JsonOutcome<SpreadReport> {
  return readJsonText(REPORT, text);
}

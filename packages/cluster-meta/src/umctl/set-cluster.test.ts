import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { setCluster } from '../../test/arbitraries.ts';
import { expectError, unwrap } from '../../test/outcomes.ts';
import {
  FREE_PROXY,
  FREE_SET_CLUSTER,
  MEMBER_PROXY,
  MEMBER_SET_CLUSTER,
  REFERENCE_JSON,
  REFERENCE_PAYLOAD,
  splitArgs,
} from '../../test/worked-example.ts';
import { DEFAULT_CLUSTER_CONFIG } from '../cluster-config.ts';
import { EPOCH_ZERO } from '../epoch.ts';
import { parseProxyJson } from '../json/documents.ts';
import { readSetClusterJson } from '../json/set-cluster.ts';
import type { SetCluster } from './commands.ts';
import { compressJson, decompressJson } from './compress.ts';
import { buildSetCluster } from './build-commands.ts';
import { encodeSetCluster, parseSetCluster } from './set-cluster.ts';

const parse = (text: string): ReturnType<typeof parseSetCluster> =>
  parseSetCluster(splitArgs(text));
const member = unwrap(parseProxyJson(MEMBER_PROXY));
const free = unwrap(parseProxyJson(FREE_PROXY));
const config = (text: string): SetCluster => unwrap(parse(`v2 1 NOFLAG c CONFIG ${text}`));

/** Drops addresses without slots, as the parser does for both encodings. */
function asReceived(command: SetCluster): SetCluster {
  const local = command.local.filter(({ slots }) => slots.length > 0);
  const peers = command.peers.filter(({ slots }) => slots.length > 0);
  return { ...command, local, peers };
}

describe('encodeSetCluster', () => {
  it('encodes the worked example exactly', () => {
    const command = buildSetCluster(member);
    expect(encodeSetCluster(command, { compress: false })).toEqual(MEMBER_SET_CLUSTER);
  });

  it('encodes a free proxy with an empty cluster name and the configuration', () => {
    const command = buildSetCluster(free);
    expect(encodeSetCluster(command, { compress: false })).toEqual(FREE_SET_CLUSTER);
  });

  it('keeps addresses without slots in the compressed form', () => {
    const [version, epoch, flags, payload, ...rest] = encodeSetCluster(buildSetCluster(member), {
      compress: true,
    });
    expect([version, epoch, flags, rest]).toEqual(['v2', '7', 'COMPRESS', []]);
    expect(decompressJson(payload!, 100_000)).toEqual({
      cluster_name: 'demo',
      local: { '10.0.1.1:7001': MEMBER_PROXY.nodes[0]!.slots },
      peer: {
        '10.0.1.2:6001': MEMBER_PROXY.peers[0]!.slots,
        '10.0.1.3:6001': MEMBER_PROXY.peers[1]!.slots,
        '10.0.1.4:6001': [],
      },
      cluster_config: MEMBER_PROXY.cluster_config,
    });
  });

  it('encodes single slots as ranges, and all four flag combinations', () => {
    const command = unwrap(parse('v2 1 FORCE c 127.0.0.1:1 2 5-5 7-7'));
    expect(encodeSetCluster(command, { compress: false }).slice(0, 7)).toEqual(
      splitArgs('v2 1 FORCE c 127.0.0.1:1 2 5-5'),
    );
    expect(encodeSetCluster(command, { compress: true })[2]).toBe('FORCE,COMPRESS');
    const calm = { ...command, force: false };
    expect(encodeSetCluster(calm, { compress: false })[2]).toBe('NOFLAG');
    expect(encodeSetCluster(calm, { compress: true })[2]).toBe('COMPRESS');
  });

  it('includes PEER only if a peer has slots', () => {
    const command = unwrap(parse('v2 1 NOFLAG c 127.0.0.1:1 1 5-5'));
    const [peer] = buildSetCluster(member).peers.slice(-1);
    expect(encodeSetCluster({ ...command, peers: [peer!] }, { compress: false })).not.toContain(
      'PEER',
    );
  });
});

describe('parseSetCluster', () => {
  it('reads the reference payload of the compressed form', () => {
    const command = unwrap(parseSetCluster(['v2', '9', 'COMPRESS', REFERENCE_PAYLOAD]));
    expect(command).toEqual({
      epoch: 9,
      force: false,
      clusterName: 'mydb',
      local: [
        { address: '127.0.0.1:6379', slots: [{ ranges: [[0, 8000]], tag: { kind: 'none' } }] },
      ],
      peers: [
        { address: '127.0.0.1:7000', slots: [{ ranges: [[8001, 16_383]], tag: { kind: 'none' } }] },
      ],
      replicas: null,
      config: DEFAULT_CLUSTER_CONFIG,
      configWarning: null,
    });
    const [, , , payload] = encodeSetCluster(command, { compress: true });
    expect(JSON.stringify(decompressJson(payload!, 10_000))).toBe(REFERENCE_JSON);
    expect(JSON.stringify(decompressJson(REFERENCE_PAYLOAD, 10_000))).toBe(REFERENCE_JSON);
  });

  it('round-trips any command in both encodings', async () => {
    await fc.assert(
      fc.property(setCluster, fc.boolean(), (command, compress) => {
        const encoded = encodeSetCluster(command, { compress });
        expect(unwrap(parseSetCluster(encoded))).toEqual(asReceived(command));
      }),
    );
  });

  it('returns the same command for both encodings, ignoring case', () => {
    const lower = MEMBER_SET_CLUSTER.map((word) =>
      /^(?:PEER|CONFIG|MIGRATING|IMPORTING)$/.test(word) ? word.toLowerCase() : word,
    );
    const plain = unwrap(parseSetCluster(lower));
    const packed = encodeSetCluster(buildSetCluster(member), { compress: true });
    expect(unwrap(parseSetCluster(packed))).toEqual(plain);
  });

  it.each([
    ['NOFLAG', false],
    ['FORCE', true],
    ['force', true],
    ['later,Force', true],
    ['FORCED', false],
    ['', false],
  ])('parses the flags %j', (flags, force) => {
    expect(unwrap(parseSetCluster(['v2', '1', flags, 'c']))).toMatchObject({ force });
  });

  it('accepts COMPRESS in any case and ignores arguments after the payload', () => {
    const sent = ['v2', '1', 'compress,force', REFERENCE_PAYLOAD, 'PEER', 'x'];
    expect(unwrap(parseSetCluster(sent))).toMatchObject({ force: true, clusterName: 'mydb' });
  });

  it('swaps, sorts and merges ranges, in both forms', () => {
    const ranges = [
      [10, 30],
      [40, 41],
    ];
    const plain = unwrap(parse('v2 1 NOFLAG c h:1 4 30-20 41-40 10-19 12-13'));
    expect(plain.local[0]!.slots[0]!.ranges).toEqual(ranges);
    const list = [
      [30, 20],
      [41, 40],
      [10, 19],
      [12, 13],
    ];
    const json = {
      cluster_name: 'c',
      local: { 'h:1': [{ range_list: list, tag: 'None' }] },
      peer: {},
      cluster_config: {},
    };
    const packed = unwrap(parseSetCluster(['v2', '1', 'COMPRESS', compressJson(json)]));
    expect(packed).toEqual(plain);
  });

  it('groups items by address and accepts empty range lists', () => {
    const command = unwrap(parse('v2 1 NOFLAG c h:1 1 0-1 h:2 0 h:1 0 PEER'));
    expect(command.local).toEqual([
      {
        address: 'h:1',
        slots: [
          { ranges: [[0, 1]], tag: { kind: 'none' } },
          { ranges: [], tag: { kind: 'none' } },
        ],
      },
      { address: 'h:2', slots: [{ ranges: [], tag: { kind: 'none' } }] },
    ]);
  });

  it('lets the last of repeated sections win', () => {
    const command = unwrap(
      parse(`v2 1 NOFLAG c PEER h:1 1 0-1 CONFIG migration_scan_count 3 bad 1
        PEER h:2 1 2-3 CONFIG migration_scan_interval 9`),
    );
    expect(command.peers.map(({ address }) => address)).toEqual(['h:2']);
    expect(command.config.migration).toMatchObject({ scanCount: 16, scanInterval: 9 });
    expect(command.configWarning).toBeNull();
  });

  it.each([
    ['', 'InvalidArgs: version: missing'],
    ['v1 1 NOFLAG c', 'InvalidVersion: version "v1": not v2'],
    ['V2 1 NOFLAG c', 'InvalidVersion: version "V2": not v2'],
    ['v2', 'InvalidArgs: epoch: missing'],
    ['v2 0x10 NOFLAG c', 'InvalidArgs: epoch "0x10": not an integer up to 9007199254740991'],
    ['v2 -1 NOFLAG c', 'InvalidArgs: epoch "-1": not an integer up to 9007199254740991'],
    [
      'v2 9007199254740992 NOFLAG c',
      'InvalidArgs: epoch "9007199254740992": not an integer up to 9007199254740991',
    ],
    ['v2 1', 'InvalidArgs: flags: missing'],
    ['v2 1 NOFLAG', 'InvalidArgs: cluster name: missing'],
    ['v2 1 COMPRESS', 'InvalidArgs: payload: missing'],
    [
      'v2 1 NOFLAG no/name',
      'InvalidClusterName: cluster name "no/name": not up to 31 of A-Z a-z 0-9 @ - _',
    ],
    ['v2 1 NOFLAG c stray', 'InvalidArgs: local[0]: address "stray": not host:port'],
    ['v2 1 NOFLAG c h:1', 'InvalidArgs: local[0]: slot range count: missing'],
    ['v2 1 NOFLAG c h:1 x', 'InvalidArgs: local[0]: slot range count "x": not an integer'],
    [
      'v2 1 NOFLAG c h:1 2 1-2',
      'InvalidArgs: local[0]: slot range count 2: only 1 arguments remain',
    ],
    ['v2 1 NOFLAG c h:1 1 1-2 3-4', 'InvalidArgs: local[1]: address "3-4": not host:port'],
    ['v2 1 NOFLAG c h:1 1 7', 'InvalidArgs: local[0]: slot range "7": not start-end'],
    ['v2 1 NOFLAG c h:1 1 1-2-3', 'InvalidArgs: local[0]: slot range "1-2-3": not start-end'],
    [
      'v2 1 NOFLAG c h:1 1 1-2 h:2 1 3-4 h:1 1 12-99999',
      'InvalidArgs: local[2]: slot range "12-99999": out of range (the last slot is 16383)',
    ],
    [
      'v2 1 NOFLAG c PEER h:1 1 0-16384',
      'InvalidArgs: peer[0]: slot range "0-16384": out of range (the last slot is 16383)',
    ],
    [
      'v2 1 NOFLAG c h:1 MIGRATING 1 1-2 one a:1 b:2 c:3 d:4',
      'InvalidArgs: local[0]: epoch "one": not an integer up to 9007199254740991',
    ],
    [
      'v2 1 NOFLAG c h:1 IMPORTING 1 1-2 1 a:1 b:2 c:3',
      'InvalidArgs: local[0]: destination node address: missing',
    ],
    [
      'v2 1 NOFLAG c h:1 IMPORTING 1 1-2 1 a:1 b:2 c d:4',
      'InvalidArgs: local[0]: destination proxy address "c": not host:port',
    ],
    ['v2 1 NOFLAG c REPLICA h:1', 'InvalidArgs: replica[0]: address: missing'],
    [
      'v2 1 NOFLAG c REPLICA h:1 CONFIG',
      'InvalidArgs: replica[0]: address "CONFIG": not host:port',
    ],
    ['v2 1 NOFLAG c REPLICA h:1 h:2 h:3 x', 'InvalidArgs: replica[1]: address "x": not host:port'],
    ['v2 1 NOFLAG c REPLICA x h:2', 'InvalidArgs: replica[0]: master "x": not host:port'],
    ['v2 1 NOFLAG c CONFIG a', 'InvalidArgs: config: field "a" has no value'],
    ['v2 1 COMPRESS e30=', 'InvalidArgs: payload: not gzip (Z_DATA_ERROR)'],
  ])('rejects %j: %s', (text, error) => {
    expect(expectError(parseSetCluster(text === '' ? [] : splitArgs(text)))).toBe(error);
  });

  it('truncates and escapes untrusted arguments in errors', () => {
    const error = expectError(parseSetCluster(['v2', '1', '', 'c', `\r\n${'x'.repeat(10_000)}`]));
    expect(error).toMatch(/^InvalidArgs: local\[0\]: address "\\r\\nx{62}"… \(10002 characters\)/);
  });

  it('accepts REPLICA in any position and enforces its limit in both encodings', () => {
    const sent = 'v2 1 NOFLAG c replica h:1 h:2 h:3 h:4 PEER h:1 1 1-2';
    const command = unwrap(parse(sent));
    expect(unwrap(parse('v2 1 NOFLAG c REPLICA')).replicas).toEqual([]);
    expect(command.replicas).toEqual([
      { master: 'h:1', address: 'h:2' },
      { master: 'h:3', address: 'h:4' },
    ]);
    expect(command.peers).toHaveLength(1);
    const nodesMax = 1;
    expect(expectError(parseSetCluster(splitArgs(sent), { nodesMax }))).toBe(
      'InvalidArgs: replica[1]: more than 1 replicas',
    );
    const packed = encodeSetCluster(command, { compress: true });
    expect(expectError(parseSetCluster(packed, { nodesMax }))).toBe(
      'InvalidArgs: payload.replicas: not an array of at most 1 elements',
    );
  });

  it('rejects too many arguments', () => {
    const sent = splitArgs('v2 1 NOFLAG c h:1 1 1-2');
    expect(parseSetCluster(sent, { argsMax: 7 }).ok).toBe(true);
    expect(expectError(parseSetCluster(sent, { argsMax: 6 }))).toBe(
      'InvalidArgs: more than 6 arguments',
    );
  });

  it('rejects a payload that decompresses beyond the limit', () => {
    const payload = compressJson({ padding: ' '.repeat(1_000_000) });
    const sent = ['v2', '1', 'COMPRESS', payload];
    expect(expectError(parseSetCluster(sent, { inflatedBytesMax: 100_000 }))).toBe(
      'InvalidArgs: payload: inflates to more than 100000 bytes',
    );
  });

  it('parses a command with one item per slot in linear time', () => {
    const sent = splitArgs('v2 1 NOFLAG c');
    for (let id = 0; id < 16_384; id++) sent.push(`10.0.0.${id % 200}:7001`, '1', `${id}-${id}`);
    sent.push('PEER');
    for (let id = 16_383; id >= 0; id--) sent.push('h:1', '1', `${id}-${id}`);
    let reads = 0;
    const get = (target: string[], key: string | symbol): unknown => {
      if (typeof key === 'string' && /^\d+$/.test(key)) reads += 1;
      return Reflect.get(target, key);
    };
    const command = unwrap(parseSetCluster(new Proxy(sent, { get })));
    expect(reads).toBeLessThan(3 * sent.length);
    expect(command.local).toHaveLength(200);
    expect(command.peers[0]!.slots).toHaveLength(16_384);
  });
});

describe('the CONFIG part is read leniently', () => {
  it('accepts fields and strategies in any case', () => {
    const command = config('Compression_Strategy ALLOW_ALL MIGRATION_SCAN_COUNT 99');
    expect(command.config).toEqual({
      compressionStrategy: 'allow_all',
      migration: { ...DEFAULT_CLUSTER_CONFIG.migration, scanCount: 99 },
      splitCommands: false,
      localReads: false,
      sharding: true,
      durability: 'async',
      failoverMaxLoss: 30,
      migrationBytesPerSecond: 0,
      migrationFixedBytesPerSecond: 0,
      recreateLostShards: false,
      isMigrationPaused: false,
    });
    expect(command.configWarning).toBeNull();
  });

  it('keeps unknown fields in any position', () => {
    const command = config('migration_scan_count 99 newer_field PEER migration_scan_interval 7');
    expect(command.config.migration).toMatchObject({ scanCount: 99, scanInterval: 7 });
    expect(command.config.unknown).toEqual({ newer_field: 'PEER' });
    expect(command.configWarning).toBe('"newer_field": unknown to this release');
  });

  it('skips an invalid value that cannot put data at risk', () => {
    expect(config('SPLIT_COMMANDS True').config.splitCommands).toBe(true);
    const command = config('migration_scan_count 0 split_commands yes');
    expect(command.config).toEqual(DEFAULT_CLUSTER_CONFIG);
    expect(command.configWarning).toBe(
      'migration_scan_count: not an integer from 1 to 9007199254740991; split_commands: not one of true, false',
    );
  });

  const empty = { cluster_name: '', local: {}, peer: {} };

  it.each([
    'durability',
    'compression_strategy',
    'failover_max_loss',
    'recreate_lost_shards',
    'key_prefixes',
    'key_prefix_change',
    'required_features',
  ])('never guesses %s', (name) => {
    expect(() => config(`${name} newer`)).toThrow(`UnknownValue: config: ${name}: not`);
    expect(() => readSetClusterJson({ ...empty, cluster_config: { [name]: 'newer' } }, 10)).toThrow(
      `${name}: not`,
    );
  });

  it('is as lenient with the compressed form', () => {
    const numbers = { max_migration_time: 1, max_blocking_time: -1, scan_interval: 3 };
    const command = readSetClusterJson(
      { ...empty, cluster_config: { newer: 1, migration_config: numbers } },
      10,
    );
    expect(command.config).toEqual({
      ...DEFAULT_CLUSTER_CONFIG,
      migration: { maxMigrationTime: 1, maxBlockingTime: 10_000, scanInterval: 3, scanCount: 16 },
      unknown: { newer: 1 },
    });
    expect(command.configWarning).toMatch(/max_blocking_time: not .*scan_count: not .*"newer"/);
  });

  it('keeps the warning short', () => {
    const fields = Array.from({ length: 1000 }, (_, i) => `field${i} ${i}`);
    const warning = config(fields.join(' ')).configWarning;
    expect(warning).toContain('"field4"');
    expect(warning).toMatch(/; and 995 more$/);
    expect(warning!.length).toBeLessThan(500);
  });
});

describe('validation of the compressed form', () => {
  const slots = [{ range_list: [[0, 1]], tag: 'None' }];
  const valid = { cluster_name: 'c', local: {}, peer: {}, cluster_config: {} };

  it.each<[unknown, string]>([
    [[], 'payload: not an object'],
    [{ ...valid, cluster_name: null }, 'payload.cluster_name: not a cluster name'],
    [{ ...valid, cluster_name: 'a b' }, 'payload.cluster_name: not a cluster name'],
    [{ ...valid, local: [] }, 'payload.local: not an object'],
    [{ ...valid, local: undefined }, 'payload.local: missing, should be an object'],
    [{ ...valid, peer: { 'h:1': slots, x: slots } }, 'payload.peer."x": not an address host:port'],
    [{ ...valid, local: { 'h:1': null } }, 'payload.local."h:1": not an array'],
    [
      { ...valid, peer: { 'h:1': [...slots, { range_list: [[0, 16_384]], tag: 'None' }] } },
      'payload.peer."h:1"[1].range_list[0]: not a pair of slots [start, end]',
    ],
    [{ ...valid, replicas: {} }, 'payload.replicas: not an array of at most'],
    [{ ...valid, replicas: [{ master: 'h:1' }] }, 'payload.replicas[0].address: missing'],
    [{ ...valid, cluster_config: undefined }, 'payload.cluster_config: missing'],
  ])('rejects %j: %s', (json, message) => {
    const outcome = parseSetCluster(['v2', '1', 'COMPRESS', compressJson(json)]);
    expect(expectError(outcome)).toContain(`InvalidArgs: ${message}`);
  });

  it('treats an empty name as no cluster, and ignores member order and unknown members', () => {
    const json = '{"cluster_config":{},"peer":{},"__proto__":{"x":1},"local":{},"cluster_name":""}';
    const payload = compressJson(JSON.parse(json));
    expect(unwrap(parseSetCluster(['v2', '0', 'COMPRESS', payload]))).toEqual({
      epoch: EPOCH_ZERO,
      force: false,
      clusterName: null,
      local: [],
      peers: [],
      replicas: null,
      config: DEFAULT_CLUSTER_CONFIG,
      configWarning: null,
    });
  });
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DEFAULT_CLUSTER_CONFIG, parseProxyJson, proxyToJson } from '../src/index.ts';
import { CLUSTER_CONFIG_CODEC } from '../src/json/cluster-config.ts';
import { CLUSTER_CODEC, MIGRATION_TASK_CODEC, NODE_CODEC } from '../src/json/documents.ts';
import { readJson } from '../src/json/form.ts';
import { TAGGED_SLOTS_CODEC } from '../src/json/tagged-slots.ts';
import { clusterConfig, clusterMeta, proxyMeta, taggedSlots } from './arbitraries.ts';
import { expectError, unwrap } from './outcomes.ts';
import { COMMIT_BODY, FREE_PROXY, MEMBER_PROXY } from './worked-example.ts';

const overTheWire = (value: unknown): unknown => JSON.parse(JSON.stringify(value));
const node = MEMBER_PROXY.nodes[0]!;

const proxyWith = (second: object): unknown => ({
  ...MEMBER_PROXY,
  nodes: [node, { ...node, ...second }],
});

describe('round trips', () => {
  it('slots, configurations, nodes, clusters, proxies', async () => {
    await fc.assert(
      fc.property(
        taggedSlots,
        clusterConfig,
        clusterMeta,
        proxyMeta,
        (slots, config, cluster, proxy) => {
          const parsed = [
            unwrap(readJson(TAGGED_SLOTS_CODEC, overTheWire(TAGGED_SLOTS_CODEC.write(slots)))),
            unwrap(readJson(CLUSTER_CONFIG_CODEC, overTheWire(CLUSTER_CONFIG_CODEC.write(config)))),
            unwrap(readJson(CLUSTER_CODEC, overTheWire(CLUSTER_CODEC.write(cluster)))),
            unwrap(parseProxyJson(overTheWire(proxyToJson(proxy)))),
            ...cluster.nodes.map((one) =>
              unwrap(readJson(NODE_CODEC, overTheWire(NODE_CODEC.write(one)))),
            ),
          ];
          expect(parsed).toEqual([slots, config, cluster, proxy, ...cluster.nodes]);
        },
      ),
    );
  });

  it.each([
    ['a member', MEMBER_PROXY],
    ['a free proxy', FREE_PROXY],
  ])('the document of %s, byte for byte', (_, document) => {
    const text = JSON.stringify(document);
    expect(JSON.stringify(proxyToJson(unwrap(parseProxyJson(JSON.parse(text)))))).toBe(text);
  });
});

describe('leniency', () => {
  it('ignores unknown members and accepts missing optional ones', () => {
    const { cluster_name: _name, cluster_config: _config, ...rest } = FREE_PROXY;
    const document = { ...rest, free_nodes: [], clusters_config: {} };
    expect(parseProxyJson(document)).toEqual(parseProxyJson(FREE_PROXY));
    expect(parseProxyJson({ ...FREE_PROXY, cluster_name: '' })).toEqual(parseProxyJson(FREE_PROXY));
    expect(unwrap(readJson(CLUSTER_CODEC, { name: 'c', epoch: 1, nodes: [] })).config).toEqual(
      DEFAULT_CLUSTER_CONFIG,
    );
    expect(unwrap(readJson(CLUSTER_CONFIG_CODEC, { compression_strategy: null }))).toEqual(
      DEFAULT_CLUSTER_CONFIG,
    );
  });

  it('reads roles and strategies in any case', () => {
    const shouted = { ...node, repl: { ...node.repl, role: 'MASTER' } };
    expect(readJson(NODE_CODEC, shouted)).toEqual(readJson(NODE_CODEC, node));
    expect(
      unwrap(readJson(CLUSTER_CONFIG_CODEC, { compression_strategy: 'Set_Get_Only' }))
        .compressionStrategy,
    ).toBe('set_get_only');
  });

  it('includes split_commands only if it is true', () => {
    const on = { ...DEFAULT_CLUSTER_CONFIG, splitCommands: true };
    expect(CLUSTER_CONFIG_CODEC.write(on)).toHaveProperty('split_commands', true);
    expect(unwrap(readJson(CLUSTER_CONFIG_CODEC, CLUSTER_CONFIG_CODEC.write(on)))).toEqual(on);
    expect(CLUSTER_CONFIG_CODEC.write(DEFAULT_CLUSTER_CONFIG)).not.toHaveProperty('split_commands');
    expect(unwrap(readJson(CLUSTER_CONFIG_CODEC, { split_commands: false })).splitCommands).toBe(
      false,
    );
  });

  it('normalizes ranges', () => {
    const ranges = [
      [9, 5],
      [0, 4],
      [20, 20],
    ];
    expect(
      unwrap(readJson(TAGGED_SLOTS_CODEC, { range_list: ranges, tag: 'None' })).ranges,
    ).toEqual([
      [0, 9],
      [20, 20],
    ]);
  });
});

describe('errors name the path of the field', () => {
  it.each<[unknown, string, string?]>([
    [null, 'not an object'],
    [[], 'not an object'],
    ['text', 'not an object'],
    [{}, 'address: missing, should be an address host:port'],
    [{ ...MEMBER_PROXY, address: 'nowhere' }, 'address: not an address host:port'],
    [{ ...MEMBER_PROXY, epoch: '7' }, 'epoch: not an integer from 0 to 9007199254740991'],
    [{ ...MEMBER_PROXY, epoch: 2 ** 53 }, 'epoch: not an integer from 0 to 9007199254740991'],
    [{ ...MEMBER_PROXY, cluster_name: 'a b' }, 'cluster_name: not a cluster name'],
    [{ ...MEMBER_PROXY, nodes: {} }, 'nodes: not an array'],
    [{ ...MEMBER_PROXY, peers: undefined }, 'peers: missing, should be an array'],
    [{ ...MEMBER_PROXY, peers: [{ slots: [] }] }, 'peers[0].proxy_address: missing'],
    [
      proxyWith({ repl: { role: 'slave', peers: [] } }),
      'nodes[1].repl.role: not "master"',
      'UNKNOWN_VALUE',
    ],
    [proxyWith({ repl: { role: 'master', peers: [1] } }), 'nodes[1].repl.peers[0]: not an object'],
    [
      proxyWith({ slots: [{ range_list: [[0, 1, 2]], tag: 'None' }] }),
      'nodes[1].slots[0].range_list[0]: not a pair of slots [start, end]',
    ],
    [
      proxyWith({ slots: [{ range_list: [[0, 1.5]], tag: 'None' }] }),
      'nodes[1].slots[0].range_list[0]: not a pair of slots [start, end]',
    ],
    [
      proxyWith({ slots: [{ range_list: [['0', '1']], tag: 'None' }] }),
      'nodes[1].slots[0].range_list[0]: not a pair of slots [start, end]',
    ],
    [
      proxyWith({ slots: [{ range_list: [], tag: 'none' }] }),
      'nodes[1].slots[0].tag: not "None", {"Migrating": …} or {"Importing": …}',
      'UNKNOWN_VALUE',
    ],
    [
      proxyWith({ slots: [{ range_list: [], tag: { Migrating: {}, Importing: {} } }] }),
      'nodes[1].slots[0].tag: not "None"',
      'UNKNOWN_VALUE',
    ],
    [
      proxyWith({ slots: [{ range_list: [], tag: { Migrating: { epoch: -1 } } }] }),
      'nodes[1].slots[0].tag.Migrating.epoch: not an integer',
    ],
    [
      { ...MEMBER_PROXY, cluster_config: { compression_strategy: 'zip' } },
      'cluster_config.compression_strategy: not one of disabled, set_get_only, allow_all',
      'UNKNOWN_VALUE',
    ],
    [
      { ...MEMBER_PROXY, cluster_config: { migration_config: { max_migration_time: 1 } } },
      'cluster_config.migration_config.max_blocking_time: not an integer',
    ],
    [
      { ...MEMBER_PROXY, cluster_config: { split_commands: 'true' } },
      'cluster_config.split_commands: not one of true, false',
      'UNKNOWN_VALUE',
    ],
    [
      { ...MEMBER_PROXY, cluster_config: { migration_config: [] } },
      'cluster_config.migration_config: not an object',
    ],
  ])('%j: %s', (document, message, code = 'INVALID_JSON_FIELD') => {
    expect(expectError(parseProxyJson(document))).toContain(`${code}: ${message}`);
  });

  it('with the path prefix of the caller', () => {
    expect(expectError(readJson(CLUSTER_CODEC, { name: '' }, 'clusters.demo'))).toContain(
      'clusters.demo.name: not a cluster name',
    );
    expect(expectError(readJson(CLUSTER_CONFIG_CODEC, 1, 'config'))).toContain(
      'config: not an object',
    );
  });

  it('for tasks without a tag', () => {
    const body = COMMIT_BODY.replace(/"tag":\{.*?\}\}/, '"tag":"None"');
    expect(expectError(readJson(MIGRATION_TASK_CODEC, JSON.parse(body)))).toBe(
      'INVALID_JSON_FIELD: slot_range.tag: not {"Migrating": …} or {"Importing": …}',
    );
  });
});

it('never throws on arbitrary JSON', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      for (const parse of [
        (json: unknown) => readJson(TAGGED_SLOTS_CODEC, json),
        (json: unknown) => readJson(CLUSTER_CONFIG_CODEC, json),
        (json: unknown) => readJson(NODE_CODEC, json),
        (json: unknown) => readJson(CLUSTER_CODEC, json),
        parseProxyJson,
        (json: unknown) => readJson(MIGRATION_TASK_CODEC, json),
      ]) {
        expect(parse(value)).toHaveProperty('ok');
      }
    }),
  );
});

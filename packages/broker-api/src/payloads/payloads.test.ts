import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import * as z from 'zod';
import { BROKER_STATUS, isBrokerErrorCode } from '../codes.ts';
import { getMetaStoreVersion, metaStoreSchema, metaStoreToJson } from '../contract/meta-store.ts';
import { dryRunResponseSchema } from '../contract/migrations.ts';
import { proxySchema } from '../contract/proxies.ts';
import type { RouteContract } from '../contract/route.ts';
import { BROKER_ROUTES } from '../routes.ts';
import { encodePayload } from './encode-payload.ts';
import { errorBodySchema } from './error-body.ts';
import { parsePayload } from './parse-payload.ts';
import { addressesSchema, pageSchema } from './primitives.ts';

const NODE = {
  address: 'a:1',
  proxy_address: 'a:2',
  slots: [{ range_list: [[0, 16_383]], tag: 'None' }],
  repl: { role: 'master', peers: [{ node_address: 'b:1', proxy_address: 'b:2' }] },
};
const CONFIG = {
  compression_strategy: 'disabled',
  migration_config: {
    max_migration_time: 1,
    max_blocking_time: 2,
    scan_interval: 3,
    scan_count: 4,
  },
};
const PROXY = {
  cluster_name: 'demo',
  address: 'a:2',
  epoch: 3,
  nodes: [NODE],
  peers: [{ proxy_address: 'b:2', slots: [] }],
  cluster_config: CONFIG,
};

/** Payloads that must serialize back to the JSON they were parsed from. */
const ROUND_TRIPS: readonly [string, unknown, z.ZodType][] = [
  [
    'cluster',
    { cluster: { name: 'demo', epoch: 3, nodes: [NODE], config: CONFIG } },
    BROKER_ROUTES.cluster.response,
  ],
  ['no cluster', { cluster: null }, BROKER_ROUTES.cluster.response],
  [
    'cluster info',
    { name: 'demo', node_number: 4, node_number_with_slots: 2, is_migrating: true },
    BROKER_ROUTES.clusterInfo.response,
  ],
  ['proxy', { proxy: PROXY }, proxySchema],
  ['no proxy', { proxy: null }, proxySchema],
  [
    'new proxy',
    { proxy_address: 'a:2', nodes: ['a:3', 'a:4'], host: 'h', index: 3 },
    BROKER_ROUTES.addProxy.body,
  ],
  [
    'new proxy without a host',
    { proxy_address: 'a:2', nodes: ['a:3', 'a:4'], host: null, index: null },
    BROKER_ROUTES.addProxy.body,
  ],
  ['configuration', { replica_addresses: ['a:1', '[::1]:2'] }, BROKER_ROUTES.config.response],
  ['nodes to add', { node_number: 8 }, BROKER_ROUTES.addNodes.body],
  ['nodes to have', { cluster_node_number: 8 }, BROKER_ROUTES.addNodesUpTo.body],
  ['added nodes', [NODE], BROKER_ROUTES.addNodes.response],
  [
    'preview',
    {
      plan: {
        cluster_name: 'demo',
        node_number: 8,
        added_proxies: ['a:1'],
        removed_proxies: ['b:1'],
        slot_count: 2,
        tasks: [
          {
            cluster_name: 'demo',
            slot_range: {
              range_list: [[1, 2]],
              tag: {
                Migrating: {
                  epoch: 3,
                  src_proxy_address: 'a:1',
                  src_node_address: 'a:2',
                  dst_proxy_address: 'b:1',
                  dst_node_address: 'b:2',
                },
              },
            },
          },
        ],
      },
    },
    dryRunResponseSchema,
  ],
  [
    'resource check',
    {
      hosts_cannot_fail: ['h'],
      clusters: [{ name: 'demo', hosts: [{ host: 'h', reason: 'LAST_COPY' }] }],
    },
    BROKER_ROUTES.checkResources.response,
  ],
  [
    'memory',
    { memory: { used_bytes: 5, max_bytes: null, is_evicting: true } },
    BROKER_ROUTES.clusterMemory.response,
  ],
  ['no memory', { memory: null }, BROKER_ROUTES.clusterMemory.response],
  ['recovery', { failed_addresses: ['a:1'] }, BROKER_ROUTES.recoverEpochs.response],
];

describe('payload round trips', () => {
  test.each(ROUND_TRIPS)('%s', (_, json, schema) => {
    expect(encodePayload(schema, schema.parse(json))).toEqual(json);
  });

  test('parses a missing document as null', () => {
    expect(parsePayload(BROKER_ROUTES.cluster.response, { error: 'X' })).toEqual({
      ok: true,
      value: { cluster: null },
    });
    expect(parsePayload(proxySchema, {})).toEqual({ ok: true, value: { proxy: null } });
  });
});

describe('encodePayload', () => {
  test('writes only the declared fields', () => {
    const token = {
      name: 'a',
      role: 'read',
      clusters: null,
      createdAt: 1,
      hash: 'secret',
    } as const;
    expect(encodePayload(BROKER_ROUTES.tokens.response, { tokens: [token] })).toEqual({
      tokens: [{ name: 'a', role: 'read', clusters: null, created_at: 1 }],
    });
  });

  test('keeps a misspelled field of a grant, so that the broker rejects it', () => {
    const schema: z.ZodType = BROKER_ROUTES.createToken.body;
    const json = encodePayload(schema, { role: 'read', cluster: ['demo'] });
    expect(parsePayload(schema, json).ok).toBe(false);
  });

  test('rejects a schema that works in one direction only', () => {
    expect(() => encodePayload(z.string().transform(Number), 1)).toThrow('convert()');
  });

  test('supports the schemas of every route', () => {
    const schemas = Object.values<RouteContract>(BROKER_ROUTES)
      .flatMap(({ query, body, response }) => [query, body, response])
      .filter((schema) => schema !== undefined);
    expect(() => schemas.map((schema) => encodePayload(schema.nullable(), null))).not.toThrow();
  });
});

describe('validation errors name the field', () => {
  test.each<[z.ZodType, unknown, string]>([
    [BROKER_ROUTES.cluster.response, { cluster: { ...PROXY } }, 'cluster.name'],
    [
      BROKER_ROUTES.cluster.response,
      { cluster: { name: 'x', epoch: 1, nodes: [{ ...NODE, repl: { role: 'king', peers: [] } }] } },
      'cluster.nodes[0].repl.role',
    ],
    [proxySchema, { proxy: { ...PROXY, epoch: 2 ** 53 } }, 'proxy.epoch'],
    [proxySchema, { proxy: { ...PROXY, nodes: {} } }, 'proxy.nodes'],
    [proxySchema, { proxy: [] }, 'proxy'],
    [addressesSchema, { addresses: ['a:1', 'b'] }, 'addresses[1]'],
    [addressesSchema, { names: [] }, 'addresses'],
    [BROKER_ROUTES.clusterNames.response, { names: ['a', ''] }, 'names[1]'],
    [BROKER_ROUTES.clusterInfo.response, { name: 'a', node_number: -1 }, 'node_number'],
    [BROKER_ROUTES.epoch.response, '7', ''],
    [BROKER_ROUTES.epoch.response, 1.5, ''],
    [errorBodySchema, { message: 'x' }, 'error'],
    [
      BROKER_ROUTES.commitMigration.body,
      { cluster_name: 'a', slot_range: { range_list: [[1]], tag: 'None' } },
      'slot_range.range_list[0]',
    ],
    [BROKER_ROUTES.changeClusterConfig.body, { a: 'b', c: {} }, 'c'],
    [pageSchema, { offset: '1', limit: '-1' }, 'limit'],
    [metaStoreSchema, { global_epoch: 0, clusters: { 'a b': {} } }, 'clusters.a b'],
  ])('%#: %j %s', (schema, json, field) => {
    const parsed = parsePayload(schema, json);
    assert(!parsed.ok);
    expect(parsed).toMatchObject({ code: 'INVALID_BODY', field });
    expect(parsed.message.startsWith(`${field === '' ? 'body' : field}: `)).toBe(true);
  });
});

test('never throws on arbitrary JSON', async () => {
  const schemas = [
    BROKER_ROUTES.cluster.response,
    proxySchema,
    BROKER_ROUTES.addProxy.body,
    metaStoreSchema,
    BROKER_ROUTES.commitMigration.body,
    BROKER_ROUTES.changeClusterConfig.body,
    pageSchema,
  ];
  await fc.assert(
    fc.property(fc.jsonValue(), fc.constantFrom(...schemas), (value, schema) => {
      const parsed = parsePayload<unknown>(schema, value);
      assert(parsed.ok || parsed.message.length > 0);
    }),
    { numRuns: 300 },
  );
});

const EMPTY_DUMP = {
  version: 'mem-broker-0.2',
  global_epoch: 1,
  clusters: {},
  all_proxies: {},
  failed_proxies: [],
  enable_ordered_proxy: false,
};

describe('metadata dump', () => {
  test('preserves keys that are special in JavaScript', () => {
    const text =
      '{"version":"mem-broker-0.2","global_epoch":1,"clusters":{},"all_proxies":{},"failed_proxies":["b:1","a:1"],' +
      '"failures":{"b:1":{"__proto__":5,"constructor":6},"a:1":{"toString":7}},"enable_ordered_proxy":true}';
    const parsed = parsePayload(metaStoreSchema, JSON.parse(text));
    assert(parsed.ok, JSON.stringify(parsed));
    const address = parseNodeAddress('b:1');
    assert(address !== null);
    expect([...(parsed.value.failures.get(address)?.reports ?? [])]).toEqual([
      ['__proto__', 5],
      ['constructor', 6],
    ]);
    // Map keys are sorted.
    expect(JSON.stringify(metaStoreToJson(parsed.value))).toBe(
      '{"version":"mem-broker-0.2","global_epoch":1,"clusters":{},"all_proxies":{},"failed_proxies":["a:1","b:1"],' +
        '"failures":{"a:1":{"toString":7},"b:1":{"__proto__":5,"constructor":6}},"enable_ordered_proxy":true}',
    );
  });

  test('includes blocked failovers', () => {
    const texts = { message: 'why', loss: 'what', command: 'how' };
    const blocked = [{ node: 'a:2', reason: 'REPLICA_OUT_OF_SYNC', ...texts, since: 7 }];
    const dump = {
      ...EMPTY_DUMP,
      failures: { 'a:1': { r1: 9 } },
      blocked_failovers: { 'a:1': blocked },
    };
    const parsed = parsePayload(metaStoreSchema, dump);
    assert(parsed.ok, JSON.stringify(parsed));
    expect([...parsed.value.failures.values()]).toEqual([
      { reports: new Map([['r1', 9]]), blocked },
    ]);
    expect(metaStoreToJson(parsed.value)).toEqual(dump);
  });

  test.each([
    [{ version: 'x' }, 'x'],
    [{ version: 1 }, null],
    [{}, null],
    [null, null],
    ['version', null],
  ])('%j has the version %j', (dump, version) => {
    expect(getMetaStoreVersion(dump)).toBe(version);
  });
});

test('rejects a proxy whose two Redis addresses are the same', () => {
  expect(
    parsePayload(BROKER_ROUTES.addProxy.body, { proxy_address: 'a', nodes: ['a:1', 'a:1'] }),
  ).toMatchObject({
    field: 'nodes[1]',
    message: 'nodes[1]: expected different Redis servers',
  });
});

test('maps error codes to client or server error statuses', () => {
  expect(isBrokerErrorCode('RETRY')).toBe(true);
  expect(isBrokerErrorCode('toString')).toBe(false);
  expect(isBrokerErrorCode(5)).toBe(false);
  for (const status of Object.values(BROKER_STATUS)) expect(status).toBeGreaterThanOrEqual(400);
});

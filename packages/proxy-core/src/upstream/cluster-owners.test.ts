import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { encodeReply, type Reply, ValueDecoder } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { applyView } from './cluster-owners.ts';
import { type UpstreamCluster, parseClusterView } from './cluster-view.ts';

function toAddress(text: string): NodeAddress {
  const address = parseNodeAddress(text);
  if (address === null) throw new Error(`invalid address ${text}`);
  return address;
}

function parse(nodes: string, slots: Reply = []): UpstreamCluster {
  const decoder = new ValueDecoder();
  decoder.push(encodeReply(slots));
  const value = decoder.next();
  if (value === undefined) throw new Error('incomplete reply');
  return parseClusterView(nodes, value, toAddress('seed:1'));
}

/** Each node is written as "name flags epoch slots". */
function createView(...nodes: readonly string[]): UpstreamCluster {
  const lines = nodes.map((node) => {
    const [name, flags, epoch, ...slots] = node.split(' ');
    return `${name} ${name}:1@2 ${flags} - 0 0 ${epoch} connected ${slots.join(' ')}`;
  });
  return parse(lines.join('\n'));
}

test.each([
  ['IP addresses', '::1', ['[::1]:7000', '[::2]:7001']],
  ['hostnames', 'a.example', ['a.example:7000', 'b.example:7001']],
  ['no endpoints', null, ['seed:7000', 'seed:7001']],
  ['an unknown hostname', '?', ['[::1]:7000', '[::2]:7001']],
])('addresses the nodes of a cluster that announces %s', (_, endpoint, expected) => {
  const nodes = [
    'a ::1:7000@17000,a.example myself,master - 0 0 1 connected 0-9 11 [5->-b]',
    'b ::2:7001@17001,b.example,shard-id=x master - 0 0 0 connected',
    'c ::3:7002@17002 handshake - 0 0 0 connected',
  ];
  const view = parse(nodes.join('\n'), [[0, 9, [endpoint, 7000, 'a']]]);
  expect(view.map(({ address }) => address)).toEqual(expected);
  expect(view[0]?.slots.join(' ')).toBe('0,9 11,11');
});

test.each([
  [
    'follows a migration',
    ['a master 2 0-4', 'b master 3 5-9'],
    ['a master 2 0-9', 'b master 3 5-9'],
    'a=0,4 b=5,9',
  ],
  ['follows a failover', ['a master,fail 2', 'b master 3 0-9'], ['b master 3 0-9'], 'b=0,9'],
  [
    'ignores a change that the new owner denies',
    ['b master 1 0-9'],
    ['a master 2 0-9', 'b slave 1'],
    'a=0,9',
  ],
  ['ignores a former master', ['b master 1 0-9'], ['a master 2 0-9', 'b master 1 0-9'], 'a=0,9 b='],
  [
    'ignores a former master while the owner is unreachable',
    ['b master 1 0-9'],
    ['b master 1 0-9'],
    'a=0,9 b=',
  ],
  ['drops slots that their owner has given up', ['a master 2 0-4'], ['a master 2 0-4'], 'a=0,4'],
  ['keeps slots that only another node misses', ['a master 2 0-4'], ['a master 2 0-9'], 'a=0,9'],
])('%s', (_, view, claims, expected) => {
  const byAddress = new Map(createView(...claims).map((node) => [node.address, node]));
  const masters = applyView(createView('a master 2 0-9'), createView(...view), byAddress);
  expect(masters.map(({ id, slots }) => `${id}=${slots.join(' ')}`).join(' ')).toBe(expected);
});

test("leaves a master's address once a node of another cluster has it", () => {
  const view = createView('b master 3 0-9');
  const foreign = parse('other a:1@2 myself,master - 0 0 7 connected 0-9');
  const claims = new Map([...view, ...foreign].map((node) => [node.address, node]));
  expect(applyView(createView('a master 2 0-9'), view, claims)).toEqual(view);
});

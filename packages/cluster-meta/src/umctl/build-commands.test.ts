import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { proxyMeta } from '../../test/arbitraries.ts';
import { unwrap } from '../../test/outcomes.ts';
import { FREE_PROXY, MEMBER_PROXY } from '../../test/worked-example.ts';
import { DEFAULT_CLUSTER_CONFIG } from '../cluster-config.ts';
import { parseProxyJson } from '../json/documents.ts';
import { buildSetCluster, buildSetRepl } from './build-commands.ts';
import { encodeSetCluster, parseSetCluster } from './set-cluster.ts';
import { encodeSetRepl, parseSetRepl } from './set-repl.ts';

describe('commands for a proxy', () => {
  it('include only its masters, and all peers', () => {
    const command = buildSetCluster(unwrap(parseProxyJson(MEMBER_PROXY)));
    expect(command.local.map(({ address }) => address)).toEqual(['10.0.1.1:7001']);
    expect(command.peers.map(({ slots }) => slots.length)).toEqual([1, 1, 0]);
    expect(command).toMatchObject({ epoch: 7, force: false, clusterName: 'demo' });
  });

  it('make the nodes of a free proxy standalone masters with the default configuration', () => {
    const free = unwrap(parseProxyJson(FREE_PROXY));
    expect(buildSetCluster(free).config).toEqual(DEFAULT_CLUSTER_CONFIG);
    const nodes = free.nodes.map((node) => ({
      ...node,
      role: 'replica' as const,
      peers: [{ nodeAddress: node.address, proxyAddress: node.proxyAddress }],
    }));
    expect(buildSetRepl({ ...free, nodes }).entries).toEqual(buildSetRepl(free).entries);
    expect(buildSetRepl(free).entries[0]).toMatchObject({ role: 'master', peers: [] });
  });

  it('omit the backup archive ID, which a 0.6.2 proxy would reject', () => {
    const clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, backupArchiveId: 'a1' };
    const meta = { ...unwrap(parseProxyJson(MEMBER_PROXY)), clusterConfig };
    expect(buildSetCluster(meta).config).toEqual(DEFAULT_CLUSTER_CONFIG);
  });

  it('list masters before replicas', () => {
    const member = unwrap(parseProxyJson(MEMBER_PROXY));
    const { entries } = buildSetRepl({ ...member, nodes: member.nodes.toReversed() });
    expect(entries.map(({ role }) => role)).toEqual(['master', 'replica']);
  });

  it('name the recipient only if its servers are on other hosts', () => {
    const member = unwrap(parseProxyJson(MEMBER_PROXY));
    const address = unwrap(parseProxyJson({ ...MEMBER_PROXY, address: 'proxy-a:7000' }));
    expect(encodeSetRepl(buildSetRepl(member))[1]).toBe('NOFLAG');
    expect(encodeSetRepl(buildSetRepl(address, { force: true }))[1]).toBe('FORCE,TO=proxy-a:7000');
    expect(encodeSetCluster(buildSetCluster(address), { compress: true })[2]).toBe(
      'COMPRESS,TO=proxy-a:7000',
    );
  });

  it('may be forced', () => {
    const member = unwrap(parseProxyJson(MEMBER_PROXY));
    expect(buildSetCluster(member, { force: true }).force).toBe(true);
    expect(buildSetRepl(member, { force: true }).force).toBe(true);
  });

  it('round-trip through the parsers for any metadata', async () => {
    await fc.assert(
      fc.property(proxyMeta, fc.boolean(), (meta, force) => {
        const command = buildSetCluster(meta, { force });
        const plain = unwrap(parseSetCluster(encodeSetCluster(command, { compress: false })));
        const packed = unwrap(parseSetCluster(encodeSetCluster(command, { compress: true })));
        expect(plain).toEqual(packed);
        expect(plain).toMatchObject({ epoch: meta.epoch, force, clusterName: meta.clusterName });
        const repl = buildSetRepl(meta, { force });
        expect(unwrap(parseSetRepl(encodeSetRepl(repl)))).toEqual(repl);
      }),
    );
  });
});

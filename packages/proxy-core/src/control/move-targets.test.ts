import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { resolveOptions } from '../options/options.ts';
import { findClientAddresses } from './move-targets.ts';

const at = (text: string): NodeAddress => parseNodeAddress(text)!;

it.each([
  ['0.0.0.0:2', 'disabled', { announceAddress: 'pod:1' }, 'pod:2'],
  ['[::]:2', 'disabled', { announceAddress: '[fd00::1]:1' }, '[fd00::1]:2'],
  ['10.0.0.1:2', 'require', { announceAddress: 'name:1' }, 'name:2'],
  ['10.0.0.9:2', 'require', { announceAddress: 'name:1' }, '10.0.0.9:2'],
  ['0.0.0.0:2', 'disabled', { clientHost: 'outside' }, 'outside:2'],
  ['0.0.0.0:2', 'require', { announceStandaloneAddress: 'balancer:3' }, 'balancer:3'],
] as const)(
  'names the port %s with TLS %s and %o to Sentinel clients as %s',
  (port, tls, given, expected) => {
    const options = resolveOptions({ standaloneAddress: '127.0.0.1:0', ...given });
    const listening = {
      address: at('10.0.0.1:1'),
      standaloneAddress: at(port),
      replicaAddress: null,
      sentinelAddress: null,
      readerAddress: null,
      singleNodeAddress: null,
    };
    expect(findClientAddresses(options, listening, tls).standalone).toBe(expected);
  },
);

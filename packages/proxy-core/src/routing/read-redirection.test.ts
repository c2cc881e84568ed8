import { Buffer } from 'node:buffer';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { BACKEND_KINDS } from './backend-kind.ts';
import { isRedirectionTo, parseRedirection } from './read-redirection.ts';

test.each([
  ['-MOVED 0 127.0.0.1:7000\r\n', { slot: 0, target: '127.0.0.1:7000' }],
  ['-MOVED 16383 proxy.example:1\r\n', { slot: 16_383, target: 'proxy.example:1' }],
  ['-MOVED 5 2001:db8::1:7000\r\n', { slot: 5, target: '2001:db8::1:7000' }],
  ['-MOVED 16384 127.0.0.1:7000\r\n', null],
  ['-MOVED x 127.0.0.1:7000\r\n', null],
  ['-MOVED 5\r\n', null],
  ['-MOVED\r\n', null],
  ['-ERR MOVED 5 127.0.0.1:7000\r\n', null],
  ['+MOVED 5 127.0.0.1:7000\r\n', null],
  ['-CLUSTERDOWN Hash slot not served\r\n', { slot: null, target: null }],
  ['-ERR_CLUSTER_NOT_FOUND\r\n', { slot: null, target: null }],
  ['-CLUSTERDOWN Hash slot not served: cannot reach 127.0.0.1:7000\r\n', null],
])('parses %j', (reply, expected) => {
  expect(parseRedirection(Buffer.from(reply))).toEqual(expected);
});

test.each([
  ['-TRYAGAIN later\r\n', true],
  ['-TRYAGAIN later script: 629f866e, on @user_script:1.\r\n', false],
  ['-CLUSTERDOWN later script: on @user_script:1.\r\n', false],
  ['-TRYAGAIN later script: 629f866e, on =[C]:-1.\r\n', false],
  ['-CLUSTERDOWN later script: on =[C]:-1.\r\n', false],
])('takes %j from a Redis Cluster node for a redirect: %s', (reply, expected) => {
  expect(parseRedirection(Buffer.from(reply), BACKEND_KINDS.clusterNode) !== null).toBe(expected);
});

test.each([
  ['127.0.0.1:7000', '127.0.0.1:7000', true],
  ['127.0.0.1:7000', '127.0.0.1:7001', false],
  ['2001:db8::1:7000', '[2001:db8::1]:7000', true],
])('matches target %s against %s: %s', (target, address, expected) => {
  const parsed = parseNodeAddress(address);
  expect(parsed !== null && isRedirectionTo({ slot: 0, target: target }, parsed)).toBe(expected);
  expect(parsed !== null && isRedirectionTo({ slot: null, target: null }, parsed)).toBe(false);
});

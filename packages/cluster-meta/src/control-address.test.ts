import { expect, it } from 'vitest';
import { getControlAddress, getControlTarget } from './control-address.ts';

it.each([
  ['127.0.0.1:5299', '127.0.0.1:15299'],
  ['[::1]:7000', '[::1]:17000'],
  ['proxy-a:55535', 'proxy-a:65535'],
  ['proxy-a:55536', 'proxy-a:45536'],
])('the control address of %s is %s', (proxy, control) => {
  expect(getControlAddress(proxy)).toBe(control);
});

it('never sends the control password to a cluster port', () => {
  expect(getControlTarget('a:1', true)).toEqual({ address: 'a:10001', fallbackAddress: null });
  expect(getControlTarget('a:1', false)).toEqual({ address: 'a:10001', fallbackAddress: 'a:1' });
});

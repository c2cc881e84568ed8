import { expect, it } from 'vitest';

import { locateServer } from './connection.ts';

it.each([
  ['10.96.0.1', '443', 'https://10.96.0.1:443'],
  ['fd00:10:96::1', '443', 'https://[fd00:10:96::1]:443'],
  ['api.example.com', '6443', 'https://api.example.com:6443'],
])('finds the API server at %s', (host, port, url) => {
  expect(locateServer({ KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port })).toBe(url);
});

it('names the variables that are missing', () => {
  expect(() => locateServer({ KUBERNETES_SERVICE_HOST: '10.96.0.1' })).toThrow(
    'KUBERNETES_SERVICE_PORT',
  );
});

import { expect, it } from 'vitest';
import { checkAddresses } from './addresses.ts';

it.each([
  'git+https://github.com/undermoon/undermoon.git',
  'https://github.com/someone/undermoon',
  'https://undermoon.github.io/charts',
  'image: undermoon/undermoon:0.1',
  'ghcr.io/someone/undermoon',
  'npx undermoon-proxy',
  'npm install --save-dev @undermoon/local-cluster',
])('reports %s', (line) => {
  expect(checkAddresses('README.md', line)).toHaveLength(1);
});

it.each([
  'https://github.com/doyoubi/undermoon',
  'https://undermoon.example.com',
  'apiVersion: undermoon.io/v1alpha1',
  'localhost/undermoon:0.1',
  'npm install /path/to/undermoon/.release/npm/*.tgz',
])('accepts %s', (line) => {
  expect(checkAddresses('README.md', line)).toEqual([]);
});

it('accepts the URL in the root manifest', () => {
  expect(checkAddresses('package.json', 'https://github.com/someone/undermoon')).toEqual([]);
});

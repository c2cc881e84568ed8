import { expect, test } from 'vitest';
import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';

test('runs the example of the README', async () => {
  const directory = new URL('..', import.meta.url).href;
  await expect(runReadmeExample(directory)).resolves.toBeUndefined();
});

import { copyFile } from 'node:fs/promises';

import { cli } from '../../tsup.base.ts';

// Loading zod's many modules, most of them unused locales, would take a fifth of a command's start-up time.
export default cli({
  noExternal: [/^@undermoon\//, 'zod'],
  onSuccess: () => copyFile('node_modules/zod/LICENSE', 'dist/zod-license.txt'),
});

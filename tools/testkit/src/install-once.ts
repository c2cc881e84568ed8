import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const TOOLS = fileURLToPath(new URL('../../../.tools', import.meta.url));

/**
 * Returns the path of `.tools/<name>`, creating it with `install` on first use.
 *
 * `install` fills an empty directory and may keep temporary files in `scratch`. The directory is renamed into place
 * afterwards, so an interrupted installation is never mistaken for a complete one.
 */
export function installOnce(
  name: string,
  install: (directory: string, scratch: string) => void,
): string {
  const destination = path.join(TOOLS, name);
  if (existsSync(destination)) return destination;
  mkdirSync(TOOLS, { recursive: true });
  const scratch = mkdtempSync(`${destination}.partial-`);
  try {
    const directory = path.join(scratch, name);
    mkdirSync(directory);
    install(directory, scratch);
    renameSync(directory, destination);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  return destination;
}

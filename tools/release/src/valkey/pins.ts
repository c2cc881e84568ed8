import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../workspace.ts';

/** conda's name for each `${process.platform}-${process.arch}` that gets a Valkey package. */
export const PLATFORMS: Readonly<Record<string, string>> = {
  'linux-x64': 'linux-64',
  'linux-arm64': 'linux-aarch64',
  'darwin-x64': 'osx-64',
  'darwin-arm64': 'osx-arm64',
};
export const HOST_PLATFORM: string = `${process.platform}-${process.arch}`;
export const PINS_FILE = 'tools/release/src/valkey/pins.json';

/** A package of conda-forge. */
export interface Pin {
  readonly name: string;
  readonly url: string;
  readonly sha256: string;
}

/** Returns the sources of each platform that is pinned. */
export function readPins(): Record<string, readonly Pin[]> {
  return JSON.parse(readFileSync(path.join(ROOT, PINS_FILE), 'utf8')) as Record<string, Pin[]>;
}

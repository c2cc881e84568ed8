import { expect, it } from 'vitest';
import { findMissingLibraries } from './linkage.ts';

const ELF = `Dynamic Section:
  NEEDED       libssl.so.3
  NEEDED       libc.so.6
  RPATH        $ORIGIN/../lib`;
const MACH_O = `          cmd LC_LOAD_DYLIB
      cmdsize 56
         name @rpath/libssl.3.dylib (offset 24)
          cmd LC_LOAD_DYLIB
      cmdsize 56
         name /usr/lib/libSystem.B.dylib (offset 24)
          cmd LC_RPATH
      cmdsize 32
         path @loader_path/../lib/ (offset 12)`;

it.each([
  ['libssl.so.3', 'lib/libssl.so.3', ELF],
  ['@rpath/libssl.3.dylib', 'lib/libssl.3.dylib', MACH_O],
])('requires %s in the package and in a relative search path', (name, library, headers) => {
  expect(findMissingLibraries('bin/a', headers, [library])).toEqual([]);
  expect(findMissingLibraries('bin/a', headers, [])).toEqual([name]);
  const absolute = headers.replace(/\$ORIGIN|@loader_path/, '/opt/conda/bin');
  expect(findMissingLibraries('bin/a', absolute, [library])).toEqual([name]);
});

it('rejects output in an unknown format', () => {
  expect(() => findMissingLibraries('bin/a', '', [])).toThrow('no libraries');
});

import { describe, expect, it } from 'vitest';
import { checkActionPins } from './action-pins.ts';
import { checkHotFile, checkHotFileList } from './hot-files.ts';
import { checkLockfile } from './lockfile.ts';
import { checkMarkdownLinks } from './markdown-links.ts';
import { renderProblem } from './problem.ts';
import { checkRealms } from './realms.ts';
import { checkTestName } from './test-names.ts';
import { checkTestRejections } from './test-rejections.ts';
import { checkTestSleeps } from './test-sleeps.ts';
import { checkProxyConnections } from './proxy-connections.ts';

describe('checkHotFile', () => {
  it.each([
    ['await', 'async function f() { await g(); }'],
    ['for await', 'async function f(xs) { for await (const x of xs) g(x); }'],
    ['new Promise', 'function f() { return new Promise(g); }'],
    ['.then', 'function f(x) { x.then(g); }'],
    ['spread', 'function f(xs) { g(...xs); }'],
    ['spread', 'function f(xs) { return { ...xs }; }'],
    ['a function created inside a function', 'function f(xs) { xs.forEach((x) => g(x)); }'],
    ['a function created inside a function', 'class A { f() { return function () {}; } }'],
  ])('finds %s', (violation, source) => {
    expect(checkHotFile('hot.ts', source).map(renderProblem)).toEqual([
      `hot.ts:1: ${violation} in a hot file`,
    ]);
  });

  it('allows top-level functions, methods, constructors and module initialization', () => {
    const source = `
      const table = [...names].map((name) => name.length);
      class A { constructor() { this.onData = (bytes) => this.take(bytes); } take(bytes) { return bytes; } }
      function f(x) { return x + 1; }`;
    expect(checkHotFile('hot.ts', source)).toEqual([]);
  });

  it('allows a function marked as a cold path', () => {
    const source = (comment: string): string => `class A {
      ${comment}
      #grow() { return this.items.map((item) => item); }
    }`;
    expect(
      checkHotFile('hot.ts', source('// Cold path: the ring doubles a few times in its life.')),
    ).toEqual([]);
    expect(checkHotFile('hot.ts', source('// Doubles the ring.'))).toHaveLength(1);
  });
});

describe('checkHotFileList', () => {
  it('finds a missing file', () => {
    expect(checkHotFileList(['a.ts', 'b.ts'], ['a.ts']).map(({ message }) => message)).toEqual([
      'b.ts does not exist',
    ]);
  });
});

describe('checkActionPins', () => {
  it.each([
    [`a/b@${'0'.repeat(40)} # v1.2.3`, 0],
    ['./.github/workflows/ci.yml', 0],
    ['a/b@v1', 1],
    ['a/b@0123abc # v1.2.3', 1],
    ['docker://alpine:3', 1],
  ])('checks %s', (action, count) => {
    expect(checkActionPins('ci.yml', `  - uses: ${action}\n`)).toHaveLength(count);
  });
});

describe('checkLockfile', () => {
  it('finds a host name', () => {
    const source = 'a@1:\n  resolution: {tarball: https://registry.example/a.tgz}\n';
    expect(checkLockfile('pnpm-lock.yaml', source).map(({ line }) => line)).toEqual([2]);
    expect(checkLockfile('pnpm-lock.yaml', 'a@1:\n  resolution: {integrity: sha512-x}\n')).toEqual(
      [],
    );
  });
});

describe('checkMarkdownLinks', () => {
  const repository = {
    files: ['docs/a.md', 'docs/b.md', 'docs/decisions/1.md', 'README.md'],
    read: () => '# Part\n## Here\n## Here\n## `A_b`: c/d\n```sh\n# comment\n```\n',
  };

  it('accepts files, folders, anchors and URLs', () => {
    const source =
      '[a](a.md#part) [b](decisions/) [c](../README.md) [d](#here) [e](https://example.org/x)';
    expect(checkMarkdownLinks('docs/b.md', source, repository)).toEqual([]);
  });

  it('finds a missing heading, also in a link definition', () => {
    const source = '[a](#here-1) [b](a.md#a_b-cd) [c](#comment)\n[d]: a.md#gone';
    expect(checkMarkdownLinks('docs/b.md', source, repository).map(renderProblem)).toEqual([
      'docs/b.md:1: links to #comment, which does not exist',
      'docs/b.md:2: links to a.md#gone, which does not exist',
    ]);
  });

  it('finds a broken link outside code blocks', () => {
    const source = 'text\n```\n[no](link.md)\n```\n[gone](../docs/gone.md)\n';
    expect(checkMarkdownLinks('docs/b.md', source, repository).map(renderProblem)).toEqual([
      'docs/b.md:5: links to ../docs/gone.md, which does not exist',
    ]);
  });
});

describe('checkTestName', () => {
  it.each([
    'packages/a/b.test.ts',
    'packages/a/bench/b.test.ts',
    'packages/a/src/b.long.test.ts',
    'packages/a/test/b.spec.ts',
    'packages/a/web/b.test.tsx',
    'tools/a/test/b.test.mjs',
  ])('finds %s', (path) => {
    expect(checkTestName(path)).toHaveLength(1);
  });

  it.each([
    'packages/a/src/b.ts',
    'packages/a/src/core/b.test.ts',
    'packages/a/web/b.test.ts',
    'tools/a/test/b/c.long.test.ts',
  ])('allows %s', (path) => {
    expect(checkTestName(path)).toEqual([]);
  });
});

describe('checkTestSleeps', () => {
  it.each([
    `import { setTimeout } from 'node:timers/promises';`,
    'await new Promise((resolve) => setTimeout(resolve, 10));',
    'await new Promise(function (done) { setTimeout(done, 10); });',
  ])('finds %s', (source) => {
    expect(checkTestSleeps('a.test.ts', source).map(({ line }) => line)).toEqual([1]);
  });

  it('allows a timeout', () => {
    const source = 'new Promise((resolve, reject) => { setTimeout(reject, 10); on(resolve); });';
    expect(checkTestSleeps('a.test.ts', source)).toEqual([]);
  });
});

describe('checkTestRejections', () => {
  const linesOf = (...body: readonly string[]): (number | null)[] => {
    const source = `test('x', async () => {\n${body.join('\n')}\n});\n`;
    return checkTestRejections('a.test.ts', source).map(({ line }) => line);
  };

  it('finds a rejection that is handled only after another await', () => {
    expect(
      linesOf(
        'const a = work();',
        'const b = work();',
        'await expect(a).rejects.toThrow();',
        'await expect(b).rejects.toThrow();',
      ),
    ).toEqual([3]);
    expect(
      linesOf('const a = work();', 'await close();', 'await expect(a).rejects.toThrow();'),
    ).toEqual([2]);
  });

  it.each([
    'const a = work(); await expect(a).rejects.toThrow();',
    'const a = work(); a.catch(() => undefined); await close(); await expect(a).rejects.toThrow();',
    'const a = () => work(); await close(); await expect(a).rejects.toThrow();',
    'const a = work(); await close(); expect(await a).toBe(1);',
    'const a = work(); later(async () => { await close(); }); await expect(a).rejects.toThrow();',
    'const [a] = await Promise.allSettled([work(), close()]); expect(a).toMatchObject({});',
  ])('allows %s', (body) => {
    expect(linesOf(body)).toEqual([]);
  });
});

it('rejects a connection of the proxy that does not start at a connector', () => {
  const source = 'const client = new RedisControlClient(options);';
  expect(checkProxyConnections('packages/proxy-core/src/member/probe.ts', source)).toHaveLength(1);
  expect(checkProxyConnections('packages/proxy-core/src/sockets/connector.ts', source)).toEqual([]);
});

describe('checkRealms', () => {
  it.each([
    ['error instanceof Error', 1],
    ['bytes instanceof Uint8Array', 1],
    ['isDeepStrictEqual(a, b)', 1],
    ['prototype === Object.prototype', 1],
    ['error instanceof SettingsError', 0],
  ])('%s has %i problems', (source, count) => {
    expect(checkRealms('packages/resp/src/a.ts', source)).toHaveLength(count);
  });
});

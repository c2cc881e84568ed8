import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { defineConfig, type DefaultTheme, type MarkdownRenderer } from 'vitepress';
import { parseRepositoryUrl } from '../../tools/release/src/repository-links.ts';
import { copyReadmes, DOCS_DIR, ROOT_DIR, writeCommandsPage } from './generated-pages.mts';

const REPOSITORY_URL = parseRepositoryUrl(
  readFileSync(path.join(ROOT_DIR, 'package.json'), 'utf8'),
);

/** Pages with wide tables or 100-column help. Their outline is a menu above the text instead of a column. */
const WIDE_PAGE = /^(api\/|cli\/|reference\/(configuration|metrics|problems|commands)\.md)/;
const STYLE = `
  html:root { --vp-code-block-color: var(--vp-c-text-1); }
  .Layout.wide { --vp-code-font-size: 13px; }
  .Layout.wide .VPLocalNav { display: block; }
  @media (min-width: 1440px) { .Layout.wide .VPLocalNav .items { left: auto; } }
`;

const apps = copyReadmes('apps', 'cli');
const packages = copyReadmes('packages', 'packages');
const readmes = [...apps, ...packages];
writeCommandsPage('cli/commands.md');

const GENERATED_SIDEBAR: DefaultTheme.SidebarItem[] = [
  {
    text: 'CLI reference',
    collapsed: true,
    items: [
      { text: 'All commands', link: '/cli/commands' },
      ...apps.map(({ name, page }) => ({ text: name, link: `/${page}` })),
    ],
  },
  {
    text: 'Packages',
    collapsed: true,
    items: packages.map(({ name, page }) => ({ text: name, link: `/${page}` })),
  },
];

/** Builds the sidebar from the headings and link lists of README.md, the table of contents on GitHub. */
function readSidebar(): DefaultTheme.SidebarItem[] {
  const sections = readFileSync(path.join(DOCS_DIR, 'README.md'), 'utf8').split(/^## /m).slice(1);
  return sections.map((section, index) => ({
    text: section.slice(0, section.indexOf('\n')),
    // VitePress also expands the section of the current page.
    collapsed: index > 0,
    items: [...section.matchAll(/^- \[(.+?)\]\((.+?)\.md\)/gm)].map(([, text, page]) => ({
      text,
      link: `/${page}`,
    })),
  }));
}

/** Lists the pages that `npm run docs:api` has generated. */
function readApiSidebar(): DefaultTheme.SidebarItem {
  const pages = readdirSync(path.join(DOCS_DIR, 'api'))
    .filter((file) => file !== 'index.md')
    .map((file) => path.basename(file, '.md'))
    .toSorted();
  const items = pages.map((page) => ({ text: page.replaceAll('.', '/'), link: `/api/${page}` }));
  return { text: 'API reference', link: '/api/', collapsed: true, items };
}

/** Returns the page that shows a file or a project's folder, relative to docs/, if the site has one. */
function findPage(file: string): string | undefined {
  if (file.startsWith(DOCS_DIR) && file.endsWith('.md')) return path.relative(DOCS_DIR, file);
  return readmes.find(({ source }) => source === file || path.dirname(source) === file)?.page;
}

/**
 * Pages link to source files by relative path, which works on GitHub. The site does not contain
 * those files, so their links are pointed at the repository, or become plain text while it has no
 * URL. A missing file fails the build. The links of a README are relative to its original.
 */
function linkSourceFiles(md: MarkdownRenderer): void {
  md.core.ruler.push('link-source-files', ({ tokens, env }) => {
    const source = readmes.find(({ page }) => page === env.relativePath)?.source ?? env.path;
    const inline = tokens.flatMap((block) => block.children ?? []);
    for (const [index, token] of inline.entries()) {
      const href = token.type === 'link_open' ? token.attrGet('href') : null;
      if (href === null || /^([a-z]+:|#|\/)/.test(href)) continue;
      const [file = '', hash = ''] = href.split(/(?=#)/);
      const target = path.resolve(path.dirname(source), file);
      const page = findPage(target);
      if (page !== undefined) {
        token.attrSet('href', `/${page}${hash}`);
        continue;
      }
      if (!existsSync(target)) throw new Error(`Dead link ${href} in ${source}`);
      if (REPOSITORY_URL === null) {
        const close = inline.slice(index).find(({ type }) => type === 'link_close');
        if (close !== undefined) close.tag = 'span';
        token.tag = 'span';
        token.attrs = [['title', `${path.relative(ROOT_DIR, target)} in the repository`]];
        continue;
      }
      const view = statSync(target).isDirectory() ? 'tree' : 'blob';
      const url = `${REPOSITORY_URL}/${view}/main/${path.relative(ROOT_DIR, target)}`;
      token.attrSet('href', url + hash);
    }
  });
}

/** Renders placeholders such as `<name>` as text. Vue would parse them as unclosed elements. */
function escapePlaceholders(md: MarkdownRenderer): void {
  md.renderer.rules['html_inline'] = (tokens, index) => {
    const html = tokens[index]?.content ?? '';
    return /^<(!--|br\b|a id=|\/a>)/.test(html) ? html : md.utils.escapeHtml(html);
  };
}

export default defineConfig({
  title: 'undermoon',
  description: 'Redis Cluster on standalone Redis or Valkey servers',
  srcExclude: ['README.md'],
  head: [['style', {}, STYLE]],
  markdown: {
    // GitHub's anchors, so that a link to a heading works in both places.
    anchor: {
      slugify: (title) =>
        title
          .toLowerCase()
          .replaceAll(/[^\w\- ]/g, '')
          .replaceAll(' ', '-'),
    },
    // `{tag}` is a Redis hash tag, not an attribute list.
    attrs: { disable: true },
    config: (md) => md.use(linkSourceFiles).use(escapePlaceholders),
  },
  transformPageData({ relativePath, frontmatter }) {
    if (/^(api|cli|packages)\//.test(relativePath)) frontmatter['editLink'] = false;
    if (WIDE_PAGE.test(relativePath))
      Object.assign(frontmatter, { aside: false, pageClass: 'wide' });
  },
  themeConfig: {
    nav: [
      { text: 'Guides', link: '/guides/docker', activeMatch: '/guides/' },
      { text: 'Libraries', link: '/libraries/overview', activeMatch: '/libraries/' },
      { text: 'Operations', link: '/operations/deployment', activeMatch: '/operations/' },
      {
        text: 'Reference',
        activeMatch: '^/(reference|cli|packages|api)/',
        items: [
          { text: 'Configuration', link: '/reference/configuration' },
          { text: 'CLI', link: '/cli/commands' },
          { text: 'Packages', link: '/packages/proxy-core' },
          { text: 'API', link: '/api/' },
          { text: 'Architecture', link: '/architecture' },
        ],
      },
    ],
    sidebar: [...readSidebar(), ...GENERATED_SIDEBAR, readApiSidebar()],
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        miniSearch: {
          searchOptions: {
            // Pages that explain a task come before tables that only mention its words. The browser gets this function as text.
            boostDocument: (id: string) =>
              /^\/(api|cli|design|packages|reference)\//.test(id) ? 0.25 : 1,
          },
        },
      },
    },
    ...(REPOSITORY_URL !== null && {
      socialLinks: [{ icon: 'github', link: REPOSITORY_URL }],
      editLink: { pattern: `${REPOSITORY_URL}/edit/main/docs/:path` },
    }),
  },
});

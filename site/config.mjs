// VitePress's settings. README.md is the front page, and the lists of docs/README.md are the sidebar.
import { readFileSync } from "node:fs";
import { posix } from "node:path";

/**
 * The part of markdown-it that this file uses.
 * @typedef {{type: string, children: Token[] | null, attrGet(name: string): string | null, attrSet(name: string, value: string): void}} Token
 * @typedef {{tokens: Token[], env: {relativePath: string}}} Page
 * @typedef {{core: {ruler: {push(name: string, rule: (page: Page) => void): void}}}} Markdown
 */

const base = posix.join(process.env.SITE_BASE || "/", "/");
const sources = process.env.SITE_SOURCES || "https://github.com/fencelock/fencelock/blob/main";

/** @param {string} section of docs/README.md, beginning with its heading */
function sidebarGroup(section) {
  const [heading, ...lines] = section.split("\n");
  const list = lines.filter((line) => line.startsWith("- ")).join("\n");
  const items = [...list.matchAll(/\[([^\]]+)\]\(([^)#]+)\.md\)/g)]
    .map(([, title, page]) => ({ text: title.replaceAll("`", ""), link: posix.join("/docs", page) }));
  return { text: heading, items, collapsed: !["Start here", "Guide"].includes(heading) };
}

/** Source files are not part of the site, and README.md has another name there. @param {Page} page */
function redirectLinks({ tokens, env }) {
  for (const token of tokens.flatMap((block) => block.children ?? [])) {
    const target = token.attrGet("href");
    if (!target || /^(\w+:|#)/.test(target)) continue;
    const path = posix.join(posix.dirname(env.relativePath), target);
    if (!/\.md(#|$)/.test(path)) token.attrSet("href", `${sources}/${path}`);
    else if (path.startsWith("README.md")) token.attrSet("href", path.replace("README.md", "/"));
  }
}

/** VitePress styles only fenced code, so indented code would overflow the page. @param {Page} page */
function fenceIndentedCode({ tokens }) {
  for (const token of tokens) if (token.type === "code_block") token.type = "fence";
}

/** The same anchors as on GitHub, which messages and alerts name. @param {string} heading */
const slugify = (heading) => heading.toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");

/**
 * Ranks history and pages for contributors lower, except for their titles. VitePress sends this
 * function's text to the browser, so it can use nothing else in this file.
 * @param {string} address
 * @param {string} _term
 * @param {{titles: string[]}} section with the headings above it
 */
const boostDocument = (address, _term, { titles }) => {
  const isBackground = /\/(CHANGELOG|ARCHITECTURE|internals|src|tests)[/.]/.test(address);
  return isBackground && titles.length > 0 ? 0.2 : 1;
};

/**
 * A result must contain each term, so this drops the filler words of a question. It also unites the
 * names of one thing. The browser gets this function's text, too.
 * @param {string} word of a page or a query
 */
const processTerm = (word) => {
  const synonyms = new Map([["postgres", "postgresql"], ["k8s", "kubernetes"], ["quickstart", "tutorial"]]);
  const term = word.toLowerCase();
  return /^(a|an|the|to|i|my|is|are|do|does|can|how|what|why)$/.test(term) ? null : (synonyms.get(term) ?? term);
};

export default {
  title: "Fencelock",
  description: "Distributed locks with fencing tokens",
  base,
  rewrites: { "README.md": "index.md" },
  head: [["link", { rel: "icon", href: `${base}icon.svg` }], ["style", {}, readFileSync(".vitepress/style.css", "utf8")]],
  ignoreDeadLinks: "localhostLinks",
  markdown: {
    html: false,
    attrs: { disable: true }, // braces are text, as in the repository
    anchor: { slugify },
    languages: ["haproxy", "redis"].map((name) => ({ name, scopeName: `text.${name}`, patterns: [] })), // plain text
    config(/** @type {Markdown} */ markdown) {
      for (const rule of [redirectLinks, fenceIndentedCode]) markdown.core.ruler.push(rule.name, rule);
    },
  },
  vite: { build: { chunkSizeWarningLimit: 2000 } }, // the search index, which loads only for a search
  themeConfig: {
    logo: "/icon.svg",
    nav: [
      { text: "Tutorial", link: "/docs/guide/tutorial" },
      { text: "Checklists", link: "/docs/guide/production" },
      { text: "Runbook", link: "/docs/runbook" },
      { text: "All pages", link: "/docs/README" },
      { text: "Source", link: `${sources}/README.md` },
    ],
    sidebar: readFileSync("docs/README.md", "utf8").split("\n## ").slice(1).map(sidebarGroup),
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        detailedView: true,
        miniSearch: {
          options: { processTerm },
          // Tolerates a typo from eight letters on. Otherwise "zone" would match "one", and "docker" "locker".
          searchOptions: { combineWith: "AND", fuzzy: 0.07, boostDocument },
        },
      },
    },
  },
};

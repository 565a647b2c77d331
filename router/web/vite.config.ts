// The build of the pages: one entry, one chunk per page, everything from our own origin (the edge's content policy
// forbids inline script and other hosts). `npm run dev` proxies the API to a running node.
import { createHash } from 'node:crypto';
import { defineConfig, type Plugin } from 'vitest/config';

const backend = process.env.RUSHROOM_URL ?? 'http://127.0.0.1:8787';
const proxied = { target: backend, changeOrigin: true };

/** The oldest supported browsers. dev/compat.test.ts checks the source against them. */
export const BROWSERS = ['chrome111', 'edge111', 'firefox128', 'safari16', 'ios16'];

const HASH_PLACEHOLDER = 'BUNDLE_HASH';

/**
 * Names every file after one hash of the whole bundle. The entry chunk lists some 200 files, and a hash for each would not
 * compress. It would not keep them cached through an upgrade either, because nearly all of them import the entry chunk.
 */
const bundleHash: Plugin = {
  name: 'bundle-hash',
  generateBundle: {
    order: 'post',
    handler(_options, bundle) {
      const files = Object.values(bundle).toSorted((a, b) => (a.fileName < b.fileName ? -1 : 1));
      const hash = createHash('sha256');
      for (const file of files) hash.update(file.fileName).update(file.type === 'chunk' ? file.code : file.source);
      const digest = hash.digest('base64url').slice(0, 8);
      const named = (text: string): string => text.replaceAll(HASH_PLACEHOLDER, digest);
      for (const file of files) {
        file.fileName = named(file.fileName);
        if (file.type === 'chunk') file.code = named(file.code);
        else if (typeof file.source === 'string') file.source = named(file.source);
      }
    },
  },
};
const scriptNames = `assets/[name]-${HASH_PLACEHOLDER}.js`;

/** Matches the modules under src/ that `names` lists for each directory. */
function modules(names: Record<string, string>): RegExp {
  const paths = Object.entries(names).map(([directory, alternatives]) => `${directory}/(${alternatives})`);
  return new RegExp(`/src/(${paths.join('|')})\\.tsx?$`);
}

/**
 * Small modules that most pages share. Left alone, nearly each becomes a file of its own, and their
 * imports and separate compression cost the room's first load several kilobytes. None of them may import CSS.
 */
const COMMON = modules({
  core: 'order|payments|refetch',
  net: 'bidders|guestsummary|orders|payments|push|social|watch',
  state: 'action|locale|looks|mine|names|payments|polling|site',
  ui: 'amount|cover|platform|inbox/kinds|identity/lazy|kit/(avatar|forms|names|options|states)',
});
/** The same for the pages that show lots, */
const LOTS = modules({
  core: 'allowance|bidders|countdown|lotsearch|show',
  state: 'returning',
  ui: 'picture|kit/lotsearch',
  pages: 'missing',
});
/** for the shoppers' among them, */
const SHOPPER = modules({
  core: 'livehls',
  net: 'discovery|prebids',
  state: 'bidding|intent|prebids',
  ui: 'follow|subscription|home/saveshow|orders/aftersale/reputation',
});
/** and for the pages that have a header. */
const FRAME = modules({
  state: 'inbox',
  ui: 'inbox/bell|kit/(backlink|chips|disclosure|tabs)|shell/(footer|frame|header)',
});
const groups = [
  // Every page loads the entry point's static imports, and they compress better as one file.
  { name: 'app', tags: ['$initial' as const] },
  { name: 'common', test: COMMON },
  { name: 'lots', test: LOTS },
  { name: 'shopper', test: SHOPPER },
  { name: 'frame', test: FRAME },
  // What the editors of stored records share.
  { name: 'editing', test: modules({ core: 'merge', state: 'editor|outdated', ui: 'kit/(controls|editorstatus)' }) },
  // Pages without a room show people's names too, and must not load `live` for them.
  { name: 'log', test: /\/src\/ui\/log\.tsx$/ },
  // What the room shares with the live studio. A group includes its modules' imports.
  { name: 'live', test: /\/src\/(net\/(mediasession|network|wakelock)|core\/stats|state\/(show|saleterms|sheets)|ui\/(admission|chat|countdown|link|room\/(terms|viewport)))\.tsx?$/ },
  // Small modules that the seller's pages share.
  {
    name: 'seller',
    test: /\/src\/(net\/(identity|studio)|state\/(again|currency|sellersetup))\.ts$/,
    includeDependenciesRecursively: false,
  },
  // The seller's editors, which the live studio loads at once. Their imports stay out, because shoppers need some.
  {
    name: 'editors',
    test: /\/src\/(core\/lotedits|ui\/studio\/(addlot|desk|editors|lots\/\w+|queue|rehearsal|repeat|unpaid))\.tsx?$/,
    includeDependenciesRecursively: false,
  },
];

export default defineConfig({
  plugins: [bundleHash],
  // Children as arguments are shorter than the automatic runtime's `children` property.
  oxc: {
    jsx: { runtime: 'classic', pragma: '_h', pragmaFrag: '_Fragment' },
    jsxInject: "import { h as _h, Fragment as _Fragment } from 'preact'",
  },
  build: {
    target: BROWSERS,
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    rolldownOptions: {
      output: {
        entryFileNames: scriptNames,
        chunkFileNames: scriptNames,
        assetFileNames: `assets/[name]-${HASH_PLACEHOLDER}[extname]`,
        codeSplitting: { groups },
        // The minifier can inline constants, but not the variables that would replace them.
        topLevelVar: false,
      },
    },
  },
  test: {
    pool: 'threads',
    projects: [
      // The core is pure and its tests mock no module, so they need no fresh worker for each file.
      { extends: true, test: { name: 'core', include: ['src/core/**/*.test.ts'], isolate: false } },
      { extends: true, test: { name: 'app', include: ['src/**/*.test.ts', 'dev/*.test.ts'], exclude: ['src/core/**'] } },
    ],
  },
  server: {
    host: '127.0.0.1',
    proxy: {
      '/api': proxied,
      '/whip': proxied,
      '/whep': proxied,
      '/hls': proxied,
      '/media': proxied,
      '/themes': proxied,
      '/ws': { ...proxied, ws: true },
    },
  },
});

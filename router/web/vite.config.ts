// The build of the pages: one entry, one chunk per page, everything from our own origin (the edge's content policy
// forbids inline script and other hosts). `npm run dev` proxies the API to a running node.
import { defineConfig } from 'vitest/config';

const backend = process.env.RUSHROOM_URL ?? 'http://127.0.0.1:8787';
const proxied = { target: backend, changeOrigin: true };

/** The oldest supported browsers. dev/compat.test.ts checks the source against them. */
export const BROWSERS = ['chrome111', 'edge111', 'firefox128', 'safari16', 'ios16'];

/**
 * Small modules that the room shares with other pages. Left alone, nearly each becomes a file of its own, and their
 * imports and separate compression cost the room's first load several kilobytes. None of them may import CSS.
 */
const COMMON = {
  core: 'allowance|bidders|countdown|livehls|lotsearch|order|payments|refetch|show',
  net: 'bidders|discovery|orders|payments|prebids|push|replay|watch',
  state: 'action|bidding|locale|looks|mine|names|payments|polling|prebids|returning',
  ui: 'amount|cover|follow|picture|platform|home/saveshow|kit/(lotsearch|names|states)|orders/aftersale/reputation',
  pages: 'missing',
};
const commonPaths = Object.entries(COMMON).map(([directory, names]) => `${directory}/(${names})`);
const groups = [
  // Every page loads the entry point's static imports, and they compress better as one file.
  { name: 'app', tags: ['$initial' as const] },
  { name: 'common', test: new RegExp(`/src/(${commonPaths.join('|')})\\.tsx?$`) },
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
  build: {
    target: BROWSERS,
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    rolldownOptions: { output: { codeSplitting: { groups } } },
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

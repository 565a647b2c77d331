// Checks the web platform features in src/ against the build's target browsers.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, it } from 'vitest';
import { BROWSERS } from '../vite.config';
import { cssFeatures, lacking, scriptUses, styleUses, type Use } from './compat';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** Features that a supported browser lacks, by key or key prefix, and the files that work without them. */
const OPTIONAL: Record<string, string[]> = {
  // Each of these files tests for the feature first.
  'api.Document.exitFullscreen': ['src/ui/room/fullscreen.ts'],
  'api.Document.fullscreenElement': ['src/ui/room/fullscreen.ts'],
  'api.Element.requestFullscreen': ['src/ui/room/fullscreen.ts'],
  'api.HTMLVideoElement.cancelVideoFrameCallback': ['src/net/delay.ts', 'src/state/overflow.ts'],
  'api.HTMLVideoElement.requestVideoFrameCallback': ['src/net/delay.ts', 'src/state/overflow.ts'],
  'api.MediaDevices.getDisplayMedia': ['src/net/whip.ts'],
  'api.MediaSource': ['src/net/replay.ts'],
  'api.Navigator.share': ['src/ui/kit/share.tsx'],
  'api.Navigator.vibrate': ['src/ui/room/feedback.ts'],
  'api.Navigator.wakeLock': ['src/net/wakelock.ts'],
  'api.Notification': ['src/net/push.ts', 'src/ui/platform.ts'],
  'api.Push': ['src/net/push.ts'],
  'api.ServiceWorkerRegistration.pushManager': ['src/net/push.ts'],
  'api.WakeLock': ['src/net/wakelock.ts'],
  // Setting it has no effect in Firefox, which scales the image with its default filter.
  'api.CanvasRenderingContext2D.imageSmoothingQuality': [
    'src/ui/account/images.tsx',
    'src/ui/orders/aftersale/photos.tsx',
    'src/ui/site/logo.tsx',
  ],
  // Safari on a Mac fires no touch events.
  'api.Touch': ['src/ui/room/swipe.ts'],
  // The build adds the prefixed property.
  'css.properties.backdrop-filter': ['src/styles/'],
  // The rule also sets the prefixed property.
  'css.properties.line-clamp': ['src/styles/'],
  'css.properties.mask-image': ['src/styles/chat.css'],
  'css.properties.user-select': ['src/styles/base.css'],
  // Touch screens have no cursor.
  'css.properties.cursor': ['src/styles/'],
};

const isOptional = ([key, file]: Use): boolean =>
  Object.entries(OPTIONAL).some(
    ([prefix, files]) => key.startsWith(prefix) && files.some((path) => file.startsWith(path)),
  );

let uses: Use[];
beforeAll(() => {
  uses = [...scriptUses(ROOT), ...styleUses(ROOT)];
}, 300_000);

it('uses only features that every supported browser has', () => {
  const missing = uses
    .filter((use) => !isOptional(use))
    .flatMap(([key, file]) => lacking(key, BROWSERS).map((browser) => `${file}: ${browser} lacks ${key}`));
  expect([...new Set(missing)]).toEqual([]);
});

it('finds globals, members, static members, mixins, event handlers and styles', () => {
  expect(uses.map(([key]) => key)).toEqual(
    expect.arrayContaining([
      'api.ResizeObserver',
      'api.AbortSignal.throwIfAborted',
      'api.AbortSignal.timeout_static',
      'api.Response.json',
      'api.RTCPeerConnection.track_event',
      'api.ServiceWorkerRegistration.pushManager',
      'javascript.builtins.Array.findLast',
      'css.selectors.has',
    ]),
  );
});

it('knows what iOS 16 lacks', () => {
  for (const key of ['api.AbortSignal.any_static', 'api.MediaSource', 'javascript.builtins.Object.groupBy'])
    expect(lacking(key, ['ios16'])).toEqual(['ios16']);
  expect(lacking('api.AbortSignal.any_static', ['ios17.4'])).toEqual([]);
  const css =
    '@starting-style { a:user-valid { text-wrap: balance; color: color-mix(in srgb, red, blue); height: 2lh; top: 0 } }';
  expect(cssFeatures(css).filter((key) => lacking(key, ['ios16']).length > 0)).toEqual(
    expect.arrayContaining([
      'css.at-rules.starting-style',
      'css.selectors.user-valid',
      'css.properties.text-wrap',
      'css.types.color.color-mix',
      'css.types.length.lh',
    ]),
  );
});

it('documents the browsers that the build targets', () => {
  const docs = readFileSync(new URL('../../../docs/web-app.md', import.meta.url), 'utf8')
    .toLowerCase()
    .replace(/\s/g, '');
  expect(BROWSERS.filter((browser) => !docs.includes(browser))).toEqual([]);
});

import { expect, it } from 'vitest';
import { measureLogo } from '../logo';

const COLORS: Record<string, number[]> = {
  '.': [0, 0, 0, 0],
  k: [9, 9, 9, 255],
  w: [255, 255, 255, 255],
  g: [20, 160, 90, 255],
};

it.each([
  ['a dark wordmark', '.... k.kk .k.k ....', { aspect: 2, tone: 'dark' }],
  ['a white symbol', '.w.. .ww. .ww. ..w.', { aspect: 1, tone: 'light' }],
  ['a colored symbol', '.g.. .gg. .gg. ..g.', { aspect: 1 }],
  ['a symbol on its own background', 'kkkk kwwk kwwk kkkk', { aspect: 1 }],
  ['an off-center band, which must not be cropped', 'gggg .... .... ....', { aspect: 1 }],
  ['an empty image', '.... .... .... ....', { aspect: 1 }],
])('measures %s', (_, rows, look) => {
  expect(
    measureLogo(
      rows.split('').flatMap((pixel) => COLORS[pixel] ?? []),
      4,
    ),
  ).toEqual(look);
});

// Is the picture whole? What a viewer's page shows is set beside what the seller's page shows of itself: frame by frame, by the
// number that the test picture draws into each.
import assert from 'node:assert/strict';
import * as b from './browser.mjs';

/** A picture is compared as so many cells, and these may differ by so much of 255: codecs blur, and round colours. */
const CELLS = [32, 18];
const ALIKE = 40;
/** Cells of a frame that may differ all the same: the first picture of a new size is coarse where it has edges. Damage is more, and stays. */
const COARSE = 10;
/** Rows of cells at the top that hold the number: nothing but sharp edges, which small pictures blur. */
const STRIP = 2;

/** Keeps the cells (grey, 0-255) of each frame that a page's video shows from now on, by the frame's number. */
const keep = (page, which) => page.evaluate(({ which, cells: [width, height] }) => {
  const video = document.querySelector(which);
  const canvas = document.createElement('canvas');
  [canvas.width, canvas.height] = [width, height];
  const pen = canvas.getContext('2d', { willReadFrequently: true });
  pen.imageSmoothingQuality = 'high';
  window.__pictures = {};
  const next = () => {
    // The element can advance between two reads, so the number and the cells are read from one captured frame.
    const frame = new VideoFrame(video);
    const number = window.__counterOf(frame);
    if (number !== null) {
      pen.drawImage(frame, 0, 0, width, height);
      const { data } = pen.getImageData(0, 0, width, height);
      window.__pictures[number] = Array.from({ length: width * height }, (_, i) => Math.round((data[4 * i] + data[4 * i + 1] + data[4 * i + 2]) / 3));
    }
    frame.close();
    video.requestVideoFrameCallback(next);
  };
  video.requestVideoFrameCallback(next);
}, { which, cells: CELLS });

/** How many cells of one picture aren't as in the other. */
export const unlike = (one, other) => one.filter((grey, i) => i >= STRIP * CELLS[0] && Math.abs(grey - other[i]) > ALIKE).length;

/** Watches both pages until both have shown so many frames: each must be at the viewer's what it is at the seller's. */
export async function isWhole(seller, viewer, frames = 20) {
  await keep(seller.page, `${b.at('console')} video`);
  await keep(viewer.page, b.at('video'));
  let [drawn, seen, both] = [{}, {}, []];
  // A busy browser leaves out some frames, each page others.
  for (let shown = frames; both.length < frames; shown += frames) {
    await viewer.page.waitForFunction((n) => Object.keys(window.__pictures).length >= n, shown);
    [drawn, seen] = await Promise.all([seller, viewer].map(({ page }) => page.evaluate(() => window.__pictures)));
    both = Object.keys(seen).filter((number) => drawn[number]);
  }
  const damaged = both.map((number) => unlike(seen[number], drawn[number]));
  assert.ok(damaged.every((cells) => cells <= COARSE), `cells of each frame that aren't as drawn: ${damaged}`);
}

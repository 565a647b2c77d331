// A seller adds a photo, something that is none, and a film to an item; a photo that broke off goes on after a reload. Whoever comes sees
// them, before the auction and in it, and plays the film. A film is made to its end though its node dies, and goes straight into a bucket where
// there is one.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { startService } from './lib/service.mjs';

let cluster;
let chrome;
const dir = mkdtempSync(join(tmpdir(), 'rushroom-goods-'));
const make = (name, ...args) => {
  execFileSync('ffmpeg', ['-v', 'error', '-y', '-f', 'lavfi', '-i', ...args, join(dir, name)]);
  return join(dir, name);
};

before(async () => {
  cluster = await startCluster('goods');
  chrome = await b.launch();
}, { timeout: 90_000 });
after(async () => {
  await chrome?.close();
  await cluster?.stop();
  rmSync(dir, { recursive: true, force: true });
});
afterEach((t) => b.wreckage(t));

test('an item has pictures and a film', { timeout: 180_000 }, async () => {
  const seller = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title: 'Celadon vase', seconds: 600 });
  const { page } = seller;
  const ready = (n) => page.waitForSelector(`${b.at('goods')}[data-ready="${n}"]`, { timeout: 60_000 });
  // Noise can't be made small: 6 MB, two pieces.
  const photo = make('vase.png', 'nullsrc=s=2400x1800,geq=random(1)*255:128:128', '-frames:v', '1');
  let pieces = 0;
  await page.route('**/api/v1/uploads/*', (route) => {
    if (route.request().method() === 'PATCH' && (pieces += 1) > 1) return route.abort();
    return route.continue();
  });
  await page.setInputFiles(b.at('add-goods'), photo);
  await page.waitForFunction(() => document.querySelector('[data-sending] progress')?.value > 0);
  // Not before: the page itself would go on, and be done.
  await page.reload();
  await page.unroute('**/api/v1/uploads/*');
  const offsets = [];
  page.on('request', (request) => request.method() === 'PATCH' && offsets.push(Number(request.headers()['upload-offset'])));
  await page.setInputFiles(b.at('add-goods'), photo);
  await ready(1);
  assert.ok(offsets[0] > 0, `it goes on at ${offsets[0]}`);

  writeFileSync(join(dir, 'evil.jpg'), '<svg onload="alert(1)"/>'.repeat(9));
  const film = make('turn.mp4', 'testsrc2=s=640x360:d=6', '-pix_fmt', 'yuv420p');
  await page.setInputFiles(b.at('add-goods'), [join(dir, 'evil.jpg'), film]);
  await page.waitForSelector(`${b.at('goods')}:has([data-sending=refused]) [role=alert]:has-text("evil.jpg")`);
  await ready(2);
  // The film first.
  await page.click(`${b.at('goods')} [data-work=ready]:nth-child(2) .tile-earlier`);
  await page.waitForFunction(() => document.querySelector('[data-testid=goods] .name')?.textContent === 'turn.mp4');
  const [small, named] = await Promise.all(['.picture', '.name'].map((part) => page.locator(`${b.at('goods')} ${part}`).first().boundingBox()));
  assert.ok(small.y + small.height <= named.y, 'the name is below its photo');
  await b.shot(page, 'goods-seller-en-1280', { fullPage: true });
  await act.startAt(seller, new Date(Date.now() + 86_400_000));

  const viewers = [];
  for (const [lang, width, height, soon] of [['en', 1280, 800, 'Coming up'], ['ko', 390, 844, '시작 예정']]) {
    const viewer = await b.person(chrome, { lang, width, height });
    viewers.push([viewer, `${lang}-${width}`]);
    await viewer.page.goto(`${cluster.base(act.node(cluster, 3))}/`);
    await viewer.page.waitForSelector(`.group:has(h2:has-text("${soon}")) li:has(a[href="/a/${auction.id}"]) .photo.there`);
    await viewer.page.goto(`${cluster.base(act.node(cluster, 3))}/a/${auction.id}`);
    await viewer.page.waitForSelector(`${b.at('room')}[data-phase=scheduled]`);
    await act.details(viewer);
    await viewer.page.waitForSelector(`${b.at('gallery')}[data-count="2"]`);
    await viewer.page.click('[data-kind=film]');
    await viewer.page.waitForFunction(() => document.querySelector('[data-testid=film]')?.currentTime > 1);
    const film = await viewer.page.$eval(b.at('film'), ({ poster, currentSrc }) => ({ poster, currentSrc }));
    assert.match(film.poster, /\/w\d+\.webp$/);
    assert.match(film.currentSrc, /^blob:/, 'it comes piece by piece');
    await viewer.page.keyboard.press('ArrowRight');
    await viewer.page.waitForFunction(() => document.querySelector('.large[open] .picture')?.naturalWidth > 300);
    const source = await viewer.page.$eval('.large .picture', (picture) => picture.currentSrc);
    assert.match(source, /\/w(960|1920)\.(avif|webp)$/, 'not what the seller sent');
    await b.shot(viewer.page, `goods-large-${lang}-${width}`);
    await viewer.page.keyboard.press('Escape');
  }
  await act.start(seller);
  for (const [viewer, name] of viewers) {
    await viewer.page.waitForSelector(`${b.at('room')}[data-phase=live]`);
    await act.details(viewer);
    await viewer.page.waitForSelector(`${b.at('gallery')}[data-count="2"]`);
    await b.shot(viewer.page, `goods-room-${name}`, { fullPage: true });
    await b.fits(viewer.page);
    assert.deepEqual(viewer.errors, []);
    await viewer.context.close();
  }
  assert.deepEqual(seller.errors, []);
  await seller.context.close();
});

test('a tall detail image scrolls at a readable width', { timeout: 180_000 }, async () => {
  const seller = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title: 'Size chart', seconds: 600 });
  await seller.page.setInputFiles(b.at('add-goods'), make('chart.png', 'testsrc2=s=430x3000', '-frames:v', '1'));
  await seller.page.waitForSelector(`${b.at('goods')}[data-ready="1"]`, { timeout: 60_000 });
  await act.start(seller);
  await seller.page.waitForSelector(`${b.at('console')}[data-phase=live]`);
  const viewer = await b.person(chrome, { width: 390, height: 844 });
  await viewer.page.goto(`${cluster.base(act.node(cluster, 3))}/a/${auction.id}`);
  await act.details(viewer);
  await viewer.page.click(`${b.at('gallery')} [data-kind=picture]`);
  await viewer.page.waitForFunction(() => document.querySelector('.large[open] .picture')?.naturalWidth > 0);
  const { width, height } = await viewer.page.locator('.large .picture').boundingBox();
  assert.ok(width > 300 && height > 2_000, `${width}x${height}`);
  await b.shot(viewer.page, 'goods-tall-en-390');
  await viewer.context.close();
  await seller.context.close();
});

test('a film outlives the node that makes it', { timeout: 180_000 }, async () => {
  const seller = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title: 'Tea jar', seconds: 600 });
  const film = make('jar.mp4', 'testsrc2=s=1920x1080:d=10', '-pix_fmt', 'yuv420p', '-preset', 'ultrafast');
  await seller.page.setInputFiles(b.at('add-goods'), film);
  await seller.page.waitForFunction(() => document.querySelector('[data-work=working] progress')?.value > 10_000);
  // The one that has the last byte begins with it.
  await cluster.kill(act.node(cluster, 1));
  await seller.page.waitForSelector(`${b.at('goods')}[data-ready="1"]`, { timeout: 120_000 });
  await act.start(seller);
  const viewer = await b.person(chrome);
  await viewer.page.goto(`${cluster.base(act.node(cluster, 3))}/a/${auction.id}`);
  await viewer.page.click('[data-kind=film]');
  await viewer.page.waitForFunction(() => document.querySelector('[data-testid=film]')?.duration > 9);
  await viewer.page.waitForFunction(() => document.querySelector('[data-testid=film]')?.currentTime > 1);
  assert.equal(seller.loads(), 1, 'nobody had to reload');
  assert.deepEqual([seller.errors, viewer.errors], [[], []]);
  await Promise.all([seller, viewer].map((p) => p.context.close()));
});

test('pieces of a film go straight into the bucket, and through a node where they may not', { timeout: 180_000 }, async () => {
  const s3 = startService('s3');
  const endpoint = s3.says('S3_ENDPOINT');
  const cluster = await startCluster('goods-bucket', {
    RUSHROOM_ITEMS_STORE: `s3://${s3.says('S3_BUCKET')}/items`,
    AWS_ENDPOINT: endpoint, AWS_REGION: s3.says('S3_REGION'), AWS_ALLOW_HTTP: 'true',
    AWS_ACCESS_KEY_ID: s3.says('S3_KEY'), AWS_SECRET_ACCESS_KEY: s3.says('S3_SECRET'),
  });
  try {
    const seller = await b.person(chrome);
    await act.create(cluster, seller, { title: 'Brush pot', seconds: 600 });
    const { page } = seller;
    const sent = [];
    page.on('request', (request) => ['PUT', 'PATCH'].includes(request.method()) && sent.push(request.url().startsWith(endpoint) ? 'bucket' : 'node'));
    // Noise again, and not packed: 18.5 MB, five pieces.
    const photo = (n) => make(`pot${n}.png`, `nullsrc=s=2800x2200,geq=random(${n})*255:128:128`, '-frames:v', '1', '-compression_level', '0');
    await page.setInputFiles(b.at('add-goods'), photo(1));
    await page.waitForSelector(`${b.at('goods')}[data-ready="1"]`, { timeout: 60_000 });
    assert.deepEqual(sent.splice(0), ['node', 'bucket', 'bucket', 'bucket', 'node']);
    await page.route(`${endpoint}/**`, (route) => route.abort());
    await page.setInputFiles(b.at('add-goods'), photo(2));
    await page.waitForSelector(`${b.at('goods')}[data-ready="2"]`, { timeout: 60_000 });
    assert.deepEqual(sent, ['node', 'bucket', 'node', 'node', 'node', 'node']);
    await seller.context.close();
  } finally {
    await cluster.stop();
    s3.stop();
  }
});

// Third-party HLS players with their default settings. Each is given one URL once, and reports the colours that it shows.
import { spawn } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { FFMPEG, SHOWN_COLOUR, colourOf } from './broadcast.mjs';
import { ARTIFACTS } from './cluster.mjs';

/** The pages' requests and console messages. */
const TRACE = `${ARTIFACTS}/hls-players-${process.pid}.log`;
const log = (text) => appendFileSync(TRACE, `${new Date().toISOString()} ${text}\n`);

/** @typedef {{ seconds: Record<string, number>, hasEnded: boolean, errors: string[] }} Report Seconds played, by colour. */
/** @typedef {() => Promise<Report>} Player */

/** @type {Record<string, { script?: string, load: (video: HTMLVideoElement, url: string) => unknown }>} */
const IN_CHROMIUM = {
  'hls.js': {
    script: 'hls.js/dist/hls.min.js',
    load: (video, url) => {
      const hls = new window.Hls();
      hls.on(window.Hls.Events.ERROR, (_, { fatal, details }) => fatal && video.errors.push(details));
      hls.loadSource(url);
      hls.attachMedia(video);
    },
  },
  'video.js': {
    script: 'video.js/dist/video.min.js',
    load: (video, url) => {
      const player = window.videojs(video);
      player.on('error', () => {
        video.errors.push(player.error().message);
        // The error does not name its cause.
        for (const entry of window.videojs.log.history()) console.log(entry.join(' '));
      });
      player.src({ src: url, type: 'application/x-mpegURL' });
    },
  },
  Shaka: {
    script: 'shaka-player/dist/shaka-player.compiled.js',
    load: async (video, url) => {
      const player = new window.shaka.Player();
      player.addEventListener('error', ({ detail }) => video.errors.push(`${detail.code} ${detail.data}`));
      await player.attach(video);
      player.load(url).catch(({ code, data }) => video.errors.push(`${code} ${data}`));
    },
  },
  Chromium: { load: (video, url) => void (video.src = url) },
};

export const PLAYERS = [...Object.keys(IN_CHROMIUM), 'ffmpeg'];

/** Runs in the page. A jump of the playhead counts for little. */
function observe(video) {
  Object.assign(video, { seconds: {}, errors: [], autoplay: true, muted: true });
  video.addEventListener('error', () => video.errors.push(video.error.message));
  let position = 0;
  video.addEventListener('timeupdate', () => {
    const [colour, played] = [window.shownColour(video), video.currentTime - position];
    position = video.currentTime;
    if (colour && played > 0) video.seconds[colour] = (video.seconds[colour] ?? 0) + Math.min(played, 0.5);
  });
}

/** @type {(t: import('node:test').TestContext, url: string) => Player} */
function startFfmpeg(t, url) {
  const output = '-vf scale=1:1 -fps_mode passthrough -pix_fmt rgb24 -flush_packets 1 -f rawvideo - -vn -f null -';
  const child = spawn(FFMPEG, ['-nostdin', '-v', 'error', '-i', url, ...output.split(' ')]);
  const report = { seconds: {}, hasEnded: false, errors: [], log: '' };
  child.stdout.on('readable', () => {
    for (let pixel; (pixel = child.stdout.read(3));) {
      const colour = colourOf(pixel);
      report.seconds[colour] = (report.seconds[colour] ?? 0) + 1 / (colour === 'black' ? 30 : 15);
    }
  });
  child.stderr.on('data', (text) => (report.log = (report.log + text).slice(-500)));
  child.on('close', (code) => (code === 0 ? (report.hasEnded = true) : report.errors.push(`exit status ${code}`)));
  t.after(() => child.kill('SIGKILL'));
  return async () => structuredClone(report);
}

/**
 * Opens one page for all players of a cache, until the test `t` ends. A process for each would cost more than decoding.
 * @param {import('node:test').TestContext} t
 * @param {import('playwright-core').Browser} chrome
 * @param {string} base
 * @returns {Promise<(name: string, path: string) => Promise<Player>>}
 */
export async function openPlayers(t, chrome, base) {
  const page = await chrome.newPage({ viewport: { width: 200, height: 200 } });
  page.on('console', (message) => log(message.text()));
  page.on('response', (response) => log(`${response.status()} ${response.url()}`));
  t.after(() => page.close());
  // The cache's own error page has the stream's origin. Routing a request instead would disable the browser's cache.
  await page.goto(`${base}/blank`);
  await page.setContent(
    '<style>video { width: 48px; height: 32px } video ~ [class^=vjs] { display: none }</style><body>',
  );
  await page.evaluate(`void (window.shownColour = ${SHOWN_COLOUR})`);
  return async (name, path) => {
    const url = new URL(path, base);
    if (name === 'ffmpeg') return startFfmpeg(t, url.href);
    const { script, load } = IN_CHROMIUM[name];
    if (script) {
      await page.addScriptTag({ path: createRequire(import.meta.url).resolve(script) });
      // A host of its own gives each player its own connections and browser cache.
      url.hostname = `${name}.localhost`;
    }
    const video = await page.evaluateHandle(() => document.body.appendChild(document.createElement('video')));
    await video.evaluate(observe);
    await video.evaluate(load, url.href);
    return () =>
      video.evaluate(({ seconds, errors, ended, currentTime, buffered }) => ({
        seconds,
        errors,
        hasEnded: ended,
        currentTime,
        buffered: Array.from({ length: buffered.length }, (_, i) => [buffered.start(i), buffered.end(i)]),
      }));
  };
}

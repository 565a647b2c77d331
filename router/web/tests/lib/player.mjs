// A page object for the room's HLS player. The seller must use the studio's test source.
import * as b from './browser.mjs';
import { isChime, loudestTone } from './chime.mjs';
import { eventually } from './eventually.mjs';

export const HLS_VIDEO = b.at('hls-video');
export const WEBRTC_PLAYING = '.video:not([data-transport])[data-picture=playing]';

/** Records a page's WHEP offers, player scripts and HLS requests, in the order of their responses. */
export function watchVideoRequests({ page }) {
  const responses = [];
  page.on('response', (response) => {
    const url = new URL(response.url());
    const add = (kind) => responses.push({ kind, url, status: response.status() });
    if (url.pathname.startsWith('/whep/') && response.request().method() === 'POST') add('offer');
    else if (url.pathname.startsWith('/hls/')) add('hls');
    else if (/\/(hls\.light|overflow)-[^/]+\.js$/.test(url.pathname)) add('script');
  });
  return { all: responses, of: (wanted) => responses.filter(({ kind }) => kind === wanted) };
}

async function playerState(page) {
  const state = await page.evaluate((selector) => {
    const video = document.querySelector(selector);
    return {
      ...document.querySelector('.video')?.dataset,
      time: video?.currentTime,
      readyState: video?.readyState,
      error: video?.error?.message,
    };
  }, HLS_VIDEO);
  return { ...state, counter: await b.counter(page, HLS_VIDEO) };
}

/** Waits until the page shows HLS frames that advance, with counters above `least`. Returns the last counter. */
export async function hlsAdvances({ page }, what, least = 0) {
  const above = async (floor) => {
    const isShown = ({ transport, picture, counter }) =>
      transport === 'hls' && picture === 'playing' && counter > floor;
    return (
      await eventually(`HLS shows a frame after number ${floor} ${what}`, () => playerState(page), isShown, 60_000)
    ).counter;
  };
  return above((await above(least)) + 12);
}

/** Waits for the chime in the output of the HLS element, which must be unmuted. */
export async function hlsChimes({ page }, what) {
  const listen = async () => {
    const { samples, sampleRate, muted } = await page.$eval(HLS_VIDEO, (video) => {
      // An element can be connected to one audio graph only. The analyser holds the last second.
      if (!video.analyser) {
        const context = new AudioContext({ sampleRate: 16_000 });
        video.analyser = context
          .createMediaElementSource(video)
          .connect(new AnalyserNode(context, { fftSize: 16_384 }));
        video.analyser.connect(context.destination);
      }
      const output = new Float32Array(video.analyser.fftSize);
      video.analyser.getFloatTimeDomainData(output);
      return { samples: output.join(), sampleRate: video.analyser.context.sampleRate, muted: video.muted };
    });
    return { ...loudestTone(samples.split(',').map(Number), sampleRate), muted };
  };
  await eventually(`the chime is audible ${what}`, listen, isChime);
}

/** The delay that the page announces, in whole seconds. */
export async function announcedDelay({ page }) {
  const notice = await page.waitForSelector(`${b.at('video-delay')}[data-seconds]`);
  return Number(await notice.getAttribute('data-seconds'));
}

/** The counter of the frame that the studio's preview shows. */
export const sellerCounter = ({ page }) =>
  eventually('the preview shows a frame', () => b.counter(page, `${b.at('console')} video`));

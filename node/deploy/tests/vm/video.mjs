// An item video, which a node can convert only if its media sandbox works.
import assert from 'node:assert/strict';
import { eventually, run, shell } from '../hosts.mjs';

const ENCODE = 'ffmpeg -v error -y -f lavfi -i testsrc=d=1:r=5 -pix_fmt yuv420p lamp.mp4; cat lamp.mp4';

/**
 * Uploads a video to a new auction, and waits for its conversion. Returns a check that it is still there.
 * @param {import('../api.mjs').Api} api
 * @returns {Promise<() => Promise<void>>}
 */
export async function convertVideo(api) {
  const video = run(shell(ENCODE), { encoding: 'buffer' });
  const token = await api.guest('seller');
  const media = `/api/v1/auctions/${await api.createAuction(token, 'Desk lamp')}/media`;
  await api.upload(media, token, video);
  const assertConverted = async () => {
    const { items } = await api.call(media, { token });
    assert.equal(items[0]?.work, 'ready', JSON.stringify(items));
  };
  await eventually(assertConverted);
  return assertConverted;
}

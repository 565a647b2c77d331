// MediaMTX behind the benchmark's WHIP and WHEP endpoints. It implements both, so only the URLs are translated.
import { fileURLToPath } from 'node:url';
import { ADDRESS, serve } from '../proxy.mjs';

/** @type {(path: string) => string} */
const resolve = (path) => fileURLToPath(new URL(path, import.meta.url));

await serve({
  command: [resolve('../bin/mediamtx'), resolve('mediamtx.yml')],
  env: { MTX_WEBRTCADDITIONALHOSTS: ADDRESS },
  base: 'http://127.0.0.1:8889',
  route: (isPublisher) => ({ path: isPublisher ? '/bench/whip' : '/bench/whep' }),
});

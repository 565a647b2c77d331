// LiveKit under test: its server without a configuration file, and its browser SDK on an empty page.
import { randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { accessToken, API_KEY } from '../../../../chaos/peers/livekit/token.mjs';
import { eventually } from '../lib/eventually.mjs';
import { PEER_PAGE_ORIGIN, SERVER_ADDRESS } from './phone.mjs';
import { supervise } from './processes.mjs';

const HOST = `${SERVER_ADDRESS}:7880`;
const PAGE =
  '<!doctype html><meta charset="utf-8"><body style="margin:0"><style>video{width:100%}</style><script src="/sdk.js"></script>';

export const livekitFiles = (dir) => ({
  server: join(dir, 'bin/livekit-server'),
  sdk: join(dir, 'livekit/node_modules/livekit-client/dist/livekit-client.umd.js'),
});

/** Runs in the page. */
async function joinRoom({ url, token, isSeller }) {
  const { Room, RoomEvent } = window.LivekitClient;
  const room = new Room();
  room.on(RoomEvent.TrackSubscribed, (track) => document.body.append(track.attach()));
  room.on(RoomEvent.TrackUnsubscribed, (track) => track.detach().forEach((element) => element.remove()));
  room.on(RoomEvent.TrackStreamStateChanged, ({ kind }, state) => {
    if (kind === 'video') window.probe.isPaused = state === 'paused';
  });
  // The empty list replaces the public STUN servers that LiveKit would give the client.
  await room.connect(url, token, { rtcConfig: { iceServers: [] } });
  if (isSeller) await room.localParticipant.enableCameraAndMicrophone();
}

/** Forwards a WHIP offer, and removes the answer's TCP candidates, because ffmpeg fails if one of them comes first. */
async function forwardOffer(request, response) {
  const headers = { 'content-type': 'application/sdp' };
  const answer = await fetch(`http://${HOST}/whip/v1`, {
    method: 'POST',
    headers: { ...headers, authorization: request.headers.authorization },
    body: await text(request),
  });
  const sdp = (await answer.text()).replaceAll(/^a=candidate:\S+ \d+ tcp .*\r\n/gm, '');
  response.writeHead(answer.status, { ...headers, 'content-length': Buffer.byteLength(sdp) }).end(sdp);
}

/** Returns an object like `rushroom`. */
export async function startLivekit(dir, defer) {
  const files = livekitFiles(dir);
  const sdk = readFileSync(files.sdk);
  const secret = randomBytes(32).toString('hex');
  // With `--node-ip`, the server contacts no STUN server.
  const server = supervise(
    [files.server, '--node-ip', SERVER_ADDRESS, '--bind', SERVER_ADDRESS, '--config-body', 'logging: {level: error}'],
    {
      env: { ...process.env, LIVEKIT_KEYS: `${API_KEY}: ${secret}` },
    },
  );
  defer(server.stop);
  const pages = createServer((request, response) => {
    if (request.url === '/whip')
      forwardOffer(request, response).catch((error) => response.writeHead(502).end(String(error)));
    else response.end(request.url === '/sdk.js' ? sdk : PAGE);
  });
  await once(pages.listen(Number(new URL(PEER_PAGE_ORIGIN).port), SERVER_ADDRESS), 'listening');
  defer(() => pages.close().closeAllConnections());
  await eventually('LiveKit listens', () => {
    server.check();
    return fetch(`http://${HOST}`).catch(() => undefined);
  });
  const token = (room, isSeller) =>
    accessToken(secret, randomUUID(), { room, canPublish: isSeller, canSubscribe: !isSeller });
  const enter = async (page, room, isSeller) => {
    await page.goto(PEER_PAGE_ORIGIN);
    await page.evaluate(joinRoom, { url: `ws://${HOST}`, token: token(room, isSeller), isSeller });
  };
  return {
    whip: ({ id }) => ({ url: `${PEER_PAGE_ORIGIN}/whip`, token: token(id, true) }),
    publish: (page, { id }) => enter(page, id, true),
    watch: (page, { id }) => enter(page, id, false),
  };
}

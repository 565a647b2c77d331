// LiveKit behind the benchmark's WHIP and WHEP endpoints.
//
// LiveKit has no WHEP, but its WHIP endpoint also subscribes: it delays the answer until the participant has the tracks
// that `X-LiveKit-ClientInfo` names (pkg/service/roommanager_service.go). Media then takes the same path as for its SDKs.
import { randomBytes, randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { ADDRESS, serve } from '../proxy.mjs';
import { accessToken, API_KEY } from './token.mjs';

const API_SECRET = randomBytes(32).toString('hex');
/** The names that LiveKit gives the tracks of a WHIP publisher. */
const SUBSCRIPTIONS = JSON.stringify({
  subscribedParticipantTrackNames: { seller: ['synthesized-camera', 'synthesized-microphone'] },
});

/** @type {(path: string) => string} */
const resolve = (path) => fileURLToPath(new URL(path, import.meta.url));

/** @type {(identity: string, grants: Record<string, boolean>) => string} */
function bearerToken(identity, grants) {
  return `Bearer ${accessToken(API_SECRET, identity, { room: 'bench', ...grants })}`;
}

await serve({
  command: [resolve('../bin/livekit-server'), '--config', resolve('livekit.yaml'), '--node-ip', ADDRESS],
  env: { LIVEKIT_KEYS: `${API_KEY}: ${API_SECRET}` },
  base: 'http://127.0.0.1:7880',
  route: (isPublisher) => ({
    path: '/whip/v1',
    // Viewers are hidden, so that LiveKit does not announce each one to all the others.
    headers: isPublisher
      ? { authorization: bearerToken('seller', { canPublish: true, canSubscribe: false }) }
      : {
          authorization: bearerToken(randomUUID(), { canPublish: false, canSubscribe: true, hidden: true }),
          'x-livekit-clientinfo': SUBSCRIPTIONS,
        },
  }),
});

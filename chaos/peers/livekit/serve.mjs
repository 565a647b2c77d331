// LiveKit behind the benchmark's WHIP and WHEP endpoints.
//
// LiveKit has no WHEP, but its WHIP endpoint also subscribes: it delays the answer until the participant has the tracks
// that `X-LiveKit-ClientInfo` names (pkg/service/roommanager_service.go). Media then takes the same path as for its SDKs.
import { createHmac, randomBytes, randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { ADDRESS, serve } from '../proxy.mjs';

const [API_KEY, API_SECRET] = ['bench', randomBytes(32).toString('hex')];
/** The names that LiveKit gives the tracks of a WHIP publisher. */
const SUBSCRIPTIONS = JSON.stringify({
  subscribedParticipantTrackNames: { seller: ['synthesized-camera', 'synthesized-microphone'] },
});

/** @type {(path: string) => string} */
const resolve = (path) => fileURLToPath(new URL(path, import.meta.url));
/** @type {(value: object) => string} */
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');

/** @type {(identity: string, grants: Record<string, boolean>) => string} */
function bearerToken(identity, grants) {
  const claims = {
    iss: API_KEY,
    sub: identity,
    exp: Math.floor(Date.now() / 1_000) + 3_600,
    video: { room: 'bench', roomJoin: true, ...grants },
  };
  const signed = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode(claims)}`;
  return `Bearer ${signed}.${createHmac('sha256', API_SECRET).update(signed).digest('base64url')}`;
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

// Signs LiveKit access tokens.
import { createHmac } from 'node:crypto';

export const API_KEY = 'bench';

/** @type {(value: object) => string} */
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');

/** @type {(secret: string, identity: string, grants: Record<string, boolean | string>) => string} */
export function accessToken(secret, identity, grants) {
  const claims = {
    iss: API_KEY,
    sub: identity,
    exp: Math.floor(Date.now() / 1_000) + 3_600,
    video: { roomJoin: true, ...grants },
  };
  const signed = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode(claims)}`;
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

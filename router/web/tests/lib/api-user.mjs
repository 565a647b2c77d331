// A signed-in user of the API, without a browser.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';

const MAX_REDIRECTS = 16;
const SIGNED_IN = '#signed-in=';

/** With a `login_hint`, the test's identity provider shows no form. */
export const signInUrl = (origin, name, back = '/') => `${origin}/auth/oidc?back=${back}&login_hint=${name}`;

async function refreshTokenOf(origin, name) {
  const cookies = new Map();
  let url = signInUrl(origin, name);
  for (let hop = 0; hop < MAX_REDIRECTS && !url.includes(SIGNED_IN); hop += 1) {
    const { headers } = await fetch(url, { redirect: 'manual', headers: { Cookie: [...cookies.values()].join('; ') } });
    for (const cookie of headers.getSetCookie()) cookies.set(cookie.split('=')[0], cookie.split(';')[0]);
    assert.ok(headers.has('location'), `the sign-in has stopped at ${url}`);
    url = new URL(headers.get('location'), url).href;
  }
  return url.split(SIGNED_IN)[1];
}

export class ApiUser {
  static async signIn(cluster, node, name) {
    const user = Object.assign(new ApiUser(), { cluster, node, name });
    const body = { refresh_token: await refreshTokenOf(cluster.base(node), name) };
    const session = await user.post('/auth/refresh', body);
    return Object.assign(user, { id: session.user.id, headers: { Authorization: `Bearer ${session.token}` } });
  }

  /** Paths are below `/api/v1`. */
  get(path) {
    return this.cluster.api(this.node, `/api/v1${path}`, { headers: this.headers });
  }

  post(path, body = {}, method = 'POST') {
    const headers = { ...this.headers, 'Content-Type': 'application/json', 'Idempotency-Key': randomUUID() };
    return this.cluster.api(this.node, `/api/v1${path}`, { method, headers, body: JSON.stringify(body) });
  }

  put(path, body) {
    return this.post(path, body, 'PUT');
  }

  async download(path) {
    const response = await fetch(`${this.cluster.base(this.node)}/api/v1${path}`, { headers: this.headers });
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${response.status} ${text}`);
    return text;
  }
}

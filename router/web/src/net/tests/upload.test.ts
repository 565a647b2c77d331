// Uploads through a reverse proxy that limits the size of request bodies.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';

vi.mock('../api', async () => ({
  call: async () => new Response(null, { status: 201, headers: { Location: '/upload' } }),
  Refused: (await import('../client')).Refused,
}));
vi.mock('../origins', () => ({ origin: () => 'http://node.test', elsewhere: () => undefined }));
vi.mock('../session', () => ({ ready: async () => undefined, session: () => ({ value: { token: 'token' } }) }));

const MIB = 1 << 20;
const PHOTO = new File([new Uint8Array(3 * MIB)], 'photo.jpg');
const nginx = (): Response => new Response('<h1>413 Request Entity Too Large</h1>', { status: 413 });
const gateway = (): Response => Response.json({ message: 'Request Too Long' }, { status: 413 });
const reset = (): Response => {
  throw new TypeError('Failed to fetch');
};

beforeEach(() => {
  vi.stubGlobal('localStorage', { getItem: () => null, setItem: () => undefined, removeItem: () => undefined });
  vi.stubGlobal('window', { setTimeout: (retry: () => void) => retry() });
  // The module remembers the proxy's limit.
  vi.resetModules();
});
afterEach(() => vi.unstubAllGlobals());

/** Uploads the photo to a tus server that answers bodies over `limit` with `refuse`. Returns the size of each PATCH body. */
async function uploadPhoto(limit: number, refuse: () => Response): Promise<number[]> {
  const sizes: number[] = [];
  let stored = 0;
  vi.stubGlobal(
    'fetch',
    async (_: string, { method, headers, body }: { method: string; headers: Record<string, string>; body: Blob }) => {
      if (method === 'PATCH') {
        sizes.push(body.size);
        if (body.size > limit) return refuse();
        expect(headers['Upload-Offset']).toBe(String(stored));
        stored += body.size;
      }
      return new Response(null, { status: 204, headers: { 'Upload-Offset': String(stored) } });
    },
  );
  const { upload } = await import('../upload');
  await upload('lamp', PHOTO, new AbortController().signal, () => undefined);
  expect(stored).toBe(PHOTO.size);
  return sizes;
}

it.each([nginx, gateway, reset])('shrinks its chunks to a limit of 1 MiB: %o', async (refuse) => {
  expect(await uploadPhoto(MIB, refuse)).toEqual([3 * MIB, MIB, MIB, MIB]);
});

it.each([
  ['null', { value: null }],
  [
    'blocked',
    {
      get: () => {
        throw new DOMException('Denied', 'SecurityError');
      },
    },
  ],
])('uploads when localStorage is %s', async (_, descriptor) => {
  Object.defineProperty(globalThis, 'localStorage', { configurable: true, ...descriptor });
  expect(await uploadPhoto(Infinity, nginx)).toEqual([3 * MIB]);
});

it('remembers the limit for the next file', async () => {
  await uploadPhoto(1_000_000, nginx);
  expect(Math.max(...(await uploadPhoto(1_000_000, nginx)))).toBe(MIB / 4);
});

it('fails if even the smallest chunk is refused', async () => {
  await expect(uploadPhoto(1_000, nginx)).rejects.toMatchObject({ problem: { status: 413 } });
});

it('does not retry a file that the node finds too large', async () => {
  const refuse = vi.fn(() => Response.json({ code: 'too_large', title: 'Too large', status: 413 }, { status: 413 }));
  await expect(uploadPhoto(0, refuse)).rejects.toMatchObject({ problem: { code: 'too_large' } });
  expect(refuse).toHaveBeenCalledOnce();
});

it('completes a partial chunk through the node, and then uses the bucket', async () => {
  const requests: string[] = [];
  let stored = 0;
  vi.stubGlobal('fetch', async (_: string, { method, body }: { method: string; body: Blob }) => {
    if (method === 'POST') return Response.json({ url: 'http://bucket.test' });
    requests.push(`${method} ${body.size / MIB}`);
    // Only a part of the first chunk arrives.
    stored += stored === 0 ? MIB : body.size;
    return new Response(null, { status: 204, headers: { 'Upload-Offset': String(stored) } });
  });
  const { upload } = await import('../upload');
  const video = new File([new Uint8Array(9 * MIB)], 'video.mp4');
  await upload('lamp', video, new AbortController().signal, () => undefined);
  expect(requests).toEqual(['PATCH 4', 'PATCH 3', 'PUT 4', 'PATCH 1']);
});

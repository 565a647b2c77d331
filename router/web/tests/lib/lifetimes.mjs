// A stand-in for Cloudflare's default Browser Cache TTL, which raises a cacheable response's `max-age` to four hours.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { pipeline } from 'node:stream';

const BROWSER_TTL_S = 14_400;

/** @type {(cacheControl: string) => string} */
const raised = (cacheControl) =>
  /no-store|private/.test(cacheControl) ? cacheControl : `public, max-age=${BROWSER_TTL_S}`;

/**
 * Proxies to `upstream`. `failures` lists the responses for HLS files that were errors.
 * @type {(upstream: string, port?: number) => Promise<{ url: string, failures: string[], stop: () => void }>}
 */
export async function startLifetimeProxy(upstream, port = 0) {
  const failures = [];
  const server = createServer((incoming, outgoing) => {
    const forwarded = request(
      upstream + incoming.url,
      { headers: { ...incoming.headers, host: new URL(upstream).host }, agent: false },
      (response) => {
        const { statusCode, headers } = response;
        if (statusCode >= 400 && incoming.url.startsWith('/hls/')) failures.push(`${statusCode} ${incoming.url}`);
        outgoing.writeHead(statusCode, { ...headers, 'cache-control': raised(headers['cache-control'] ?? '') });
        pipeline(response, outgoing, () => undefined);
      },
    );
    forwarded.on('error', () => outgoing.destroy()).end();
    outgoing.on('close', () => forwarded.destroy());
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    failures,
    stop: () => server.close().closeAllConnections(),
  };
}

// Collects the script errors of a browser whose driver reports none, through a proxy that adds a script to every page.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { connect } from 'node:net';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';

const PATH = '/page-errors.js';

/** Runs in a page. The request is synchronous, so that no navigation can lose it. */
function reportErrors(path) {
  const report = (message) => {
    const call = new XMLHttpRequest();
    call.open('POST', path, false);
    call.send(`${location.pathname}: ${message}`);
  };
  addEventListener('error', ({ message }) => report(message));
  addEventListener('unhandledrejection', ({ reason }) => report(reason));
  addEventListener('securitypolicyviolation', (event) => report(`${event.violatedDirective} ${event.blockedURI}`));
  console.error = report;
}

/**
 * Proxies to `upstream` until the test `t` ends.
 * @type {(t: import('node:test').TestContext, upstream: string) => Promise<{ url: string, errors: string[] }>}
 */
export async function startErrorProxy(t, upstream) {
  const errors = [];
  const server = createServer(async (incoming, outgoing) => {
    const { method, url, headers } = incoming;
    if (url === PATH) {
      if (method === 'POST') errors.push(await text(incoming));
      outgoing.writeHead(200, { 'content-type': 'text/javascript' }).end(`(${reportErrors})('${PATH}')`);
      return;
    }
    const options = { method, headers: { ...headers, 'accept-encoding': 'identity' }, agent: false };
    const forwarded = request(upstream + url, options, async (response) => {
      // The browser has cancelled the request.
      if (outgoing.destroyed) return void response.destroy();
      const isPage = response.headers['content-type']?.startsWith('text/html');
      if (isPage) delete response.headers['content-length'];
      outgoing.writeHead(response.statusCode, response.headers);
      if (isPage) outgoing.end((await text(response)).replace('<head>', `<head><script src="${PATH}"></script>`));
      else pipeline(response, outgoing, () => undefined);
    });
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()));
  });
  server.on('upgrade', ({ url, headers }, socket) => {
    const { port, hostname } = new URL(upstream);
    const edge = connect(Number(port), hostname);
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    edge.write(`GET ${url} HTTP/1.1\r\n${lines.join('')}\r\n`);
    pipeline(socket, edge, socket, () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}`, errors };
}

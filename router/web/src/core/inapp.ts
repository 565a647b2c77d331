/** Recognizes the browsers built into apps, where Google refuses to sign users in, and links out of them. */

export interface InAppBrowser {
  /** A link that opens the page in the system browser. Most iOS apps have none. */
  exitUrl?: string;
}

const KNOWN_APPS = /KAKAOTALK|\bLine\/|NAVER\(inapp|Instagram|FBAN|FBAV|musical_ly|MicroMessenger/i;

/** Android marks a WebView with `wv`. On iOS, every standalone browser names Safari and a bare WKWebView does not. */
const isWebView = (userAgent: string): boolean =>
  /Android.*; wv\)/.test(userAgent) || (/iPhone|iPad/.test(userAgent) && !userAgent.includes('Safari/'));

/** Returns undefined in a standalone browser. */
export function inAppBrowser(userAgent: string, pageUrl: string): InAppBrowser | undefined {
  if (!KNOWN_APPS.test(userAgent) && !isWebView(userAgent)) return undefined;
  const url = new URL(pageUrl);
  if (/KAKAOTALK/i.test(userAgent))
    return { exitUrl: `kakaotalk://web/openExternal?url=${encodeURIComponent(url.href)}` };
  if (/\bLine\//i.test(userAgent)) {
    url.searchParams.set('openExternalBrowser', '1');
    return { exitUrl: url.href };
  }
  if (!userAgent.includes('Android')) return {};
  return { exitUrl: `intent://${url.host}${url.pathname}${url.search}#Intent;scheme=${url.protocol.slice(0, -1)};end` };
}

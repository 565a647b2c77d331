/** Opens a page of the card processor without interrupting a show. */
import { inAppBrowser } from '../core/inapp';

/**
 * Opens the page in a new tab and returns its URL. Call it within a tap: popup blockers allow no later tab, so a blank one opens
 * while `createPage` runs. Where there can be no second tab, this one goes to the page and the result is `undefined`.
 */
export async function openHostedPage(
  createPage: (isNewTab: boolean) => Promise<string>,
  loadingText: string,
): Promise<string | undefined> {
  // In-app browsers may load a "new window" over the current page.
  const tab = inAppBrowser(navigator.userAgent, location.href) ? null : window.open('', '_blank');
  if (!tab) {
    location.assign(await createPage(false));
    return undefined;
  }
  try {
    tab.document.title = loadingText;
    const url = await createPage(true);
    if (!tab.closed) tab.location.replace(url);
    return url;
  } catch (caught) {
    tab.close();
    throw caught;
  }
}

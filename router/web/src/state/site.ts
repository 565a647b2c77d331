/** The site's settings, refreshed once per page load. */
import { useEffect } from 'preact/hooks';
import { getSiteLinks } from '../net/social';
import { type Site, site } from './branding';

export { site };

let isRequested = false;

export function useSite(isWanted = true): Site {
  useEffect(() => {
    if (isRequested || !isWanted) return;
    isRequested = true;
    getSiteLinks().then(
      (found) => (site.value = found),
      () => (isRequested = false),
    );
  }, [isWanted]);
  return site.value;
}

/** The site's settings, refreshed once per page load. */
import { useEffect } from 'preact/hooks';
import { getSiteLinks } from '../net/social';
import { type Site, site, withDefaults } from './branding';

export { site };

let isRequested = false;

export function useSite(): Site {
  useEffect(() => {
    if (isRequested) return;
    isRequested = true;
    getSiteLinks().then(
      (found) => (site.value = withDefaults(found)),
      () => (isRequested = false),
    );
  }, []);
  return site.value;
}

/** The operator's terms, privacy and contact links, fetched once per page load. */
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { getSiteLinks, type SiteLinks } from '../net/social';

const links = signal<SiteLinks>({});
let isRequested = false;

export function useSiteLinks(): SiteLinks {
  useEffect(() => {
    if (isRequested) return;
    isRequested = true;
    getSiteLinks().then((found) => (links.value = found), () => (isRequested = false));
  }, []);
  return links.value;
}

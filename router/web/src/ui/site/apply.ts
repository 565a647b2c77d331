/** Shows an operator's change in the page that made it. Other pages get it when they load. */
import { type Site, site } from '../../state/branding';

export function applySite(next: Site): void {
  site.value = next;
  const icon = document.querySelector('link[rel=icon]');
  icon?.removeAttribute('type');
  icon?.setAttribute('href', next.logo_url ?? '/favicon.svg');

  const theme = document.getElementById('site-theme');
  if (!next.theme_url) {
    theme?.remove();
  } else if (theme?.getAttribute('href') !== next.theme_url) {
    const link = theme ?? document.head.appendChild(document.createElement('link'));
    Object.assign(link, { id: 'site-theme', rel: 'stylesheet', href: next.theme_url });
  }
}

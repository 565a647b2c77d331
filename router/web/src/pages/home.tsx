/** The home page. It polls instead of joining rooms, which would count its visitors as viewers. */
import type { VNode } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { t } from '../i18n';
import { useTitle } from '../state/chrome';
import { home, refreshHome } from '../state/home';
import { useLooks } from '../state/looks';
import { navigate, query } from '../state/navigation';
import { FeaturedShow, SkeletonCards } from '../ui/cards';
import { Bolt, Camera } from '../ui/icons';
import { EmptyState } from '../ui/kit/states';
import { isEmpty, ListingSections } from '../ui/listing';

const POLL_MS = 2_000;

export default function Home(): VNode {
  useTitle(t('home.title'));
  useLayoutEffect(() => {
    // Release 0.1.0 linked to searches as `/?q=…`.
    if (/[?&](q|state|min|max|days)=/.test(query.value)) navigate(`/search${query.value}`, { replace: true });
  }, []);
  const [, , failed] = useLooks(POLL_MS, refreshHome, []);
  const listing = home.value;
  const featured = listing?.shows.find((show) => show.phase === 'live');
  return (
    <>
      <div class={featured ? 'home-top has-feature' : 'home-top'}>
        <Pitch />
        {featured && <FeaturedShow show={featured} />}
      </div>
      {failed && <p class="banner warn" role="status">{t('home.error')}</p>}
      {!listing && !failed && <SkeletonCards />}
      {listing && <ListingSections listing={{ ...listing, shows: listing.shows.filter((show) => show !== featured) }} linked />}
      {listing && isEmpty(listing) && (
        <EmptyState icon={<Camera />} title={t('home.empty')} text={t('home.emptyText')}><a class="button" href="/studio">{t('home.sell')}</a></EmptyState>
      )}
    </>
  );
}

function Pitch(): VNode {
  return (
    <section class="pitch">
      <Bolt />
      <h1 tabIndex={-1}>{t('home.headline')}</h1>
      <p>{t('home.pitch')}</p>
      <a class="button" href="/studio">{t('home.sell')}</a>
    </section>
  );
}

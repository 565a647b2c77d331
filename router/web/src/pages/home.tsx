/** The home page. It polls instead of joining rooms, which would count its visitors as viewers. */
import type { VNode } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import type { ShowCard } from '../core/home';
import { href } from '../core/routes';
import { t, tn } from '../i18n';
import { useTitle } from '../state/chrome';
import { home, refreshHome } from '../state/home';
import { useLooks } from '../state/looks';
import { navigate, query } from '../state/navigation';
import { LiveBadge, SkeletonCards } from '../ui/cards';
import { Cover } from '../ui/cover';
import { Bolt, Camera, Play } from '../ui/icons';
import { Avatar } from '../ui/kit/avatar';
import { userName } from '../ui/kit/names';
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

function FeaturedShow({ show }: { show: ShowCard }): VNode {
  const name = userName(show.seller, show.seller_name);
  return (
    <section class="feature" data-theme="dark" data-testid="featured">
      <div class="feature-glow"><Cover id={show.id} known={show.cover ?? null} /></div>
      <div class="feature-text">
        <div class="lever-row"><LiveBadge viewers={show.viewers} /></div>
        <h2 class="clamp"><a href={href({ page: 'show', id: show.id })}>{show.title}</a></h2>
        <p class="feature-seller"><Avatar id={show.seller} name={name} size={26} /><span class="truncate">{name}</span></p>
        <p class="feature-lot truncate">{show.current_title ? t('card.nowSelling', { title: show.current_title }) : tn('card.lots', show.lots)}</p>
        <span class="button ink" aria-hidden="true"><Play />{t('home.watch')}</span>
      </div>
      <div class="feature-picture"><Cover id={show.id} known={show.cover ?? null} /></div>
    </section>
  );
}

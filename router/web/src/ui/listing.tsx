/** The sections of the home page and of a seller's profile: live shows, live auctions, upcoming and ended. */
import type { VNode } from 'preact';
import { isOnAir } from '../core/home';
import { t } from '../i18n';
import type { Listing } from '../state/home';
import { auctionCards, CardSection, showCards } from './cards';
import { daySections } from './home/schedule';
import { WarningBanner } from './kit/states';

export const isEmpty = ({ shows, open, ended }: Listing): boolean => shows.length + open.length + ended.length === 0;

/** `linked`: the auction sections link to the search for all of their kind. */
export function ListingSections({ listing, linked = false }: { listing: Listing; linked?: boolean }): VNode {
  const shows = (phase: string) => showCards(listing.shows.filter((show) => show.phase === phase));
  const offAir = listing.shows.filter((show) => show.phase === 'live' && !show.has_video);
  const unscheduled = listing.shows.filter((show) => show.phase === 'upcoming' && show.start_at_ms == null);
  const scheduled = listing.open.filter(({ auction }) => auction.phase === 'scheduled');
  scheduled.sort((a, b) => (a.auction.start_at_ms ?? 0) - (b.auction.start_at_ms ?? 0));
  const all = (state: string, testId: string) => linked && { href: `/search?state=${state}`, testId };
  return (
    <div class="sections">
      {listing.isPartial && <WarningBanner text={t('home.partial')} />}
      <CardSection title={t('home.liveShows')} layout="wall">
        {showCards(listing.shows.filter(isOnAir))}
      </CardSection>
      <CardSection title={t('home.liveAuctions')} all={all('live', 'all-live')}>
        {[
          ...showCards(offAir.filter((show) => show.current)),
          ...auctionCards(listing.open.filter(({ auction }) => auction.phase !== 'scheduled')),
        ]}
      </CardSection>
      {daySections(listing.shows)}
      <CardSection title={t('home.upcoming')} all={scheduled.length > 0 && all('scheduled', 'all-scheduled')}>
        {[...showCards(unscheduled), ...auctionCards(scheduled)]}
      </CardSection>
      <CardSection title={t('wall.offAir')} layout="minor">
        {showCards(offAir.filter((show) => !show.current))}
      </CardSection>
      {listing.isArchiveDown && <WarningBanner text={t('home.archiveDown')} />}
      <CardSection title={t('home.ended')} all={all('closed', 'all-ended')} layout="minor">
        {[...shows('ended'), ...auctionCards(listing.ended)]}
      </CardSection>
    </div>
  );
}

/** A seller's public profile, with their shows and auctions. The id is an account id, a guest id or a handle. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isOnAir } from '../core/home';
import { hue, isMember } from '../core/names';
import { href } from '../core/routes';
import { upcoming } from '../core/show';
import { locale, t, tn } from '../i18n';
import { ignoreNotFound } from '../net/api';
import { isModerator, users } from '../net/session';
import { getSeller, listSellerShows, type Seller } from '../net/social';
import { useTitle } from '../state/chrome';
import { fetchListing, type Listing } from '../state/home';
import { usePolling } from '../state/polling';
import { TakeDownImages } from '../ui/account/images';
import { SkeletonCards } from '../ui/cards';
import { FeaturedShow } from '../ui/home/featured';
import { FollowButton } from '../ui/follow';
import { Flag, Tag } from '../ui/icons';
import { Avatar, SellerImage } from '../ui/kit/avatar';
import { userName } from '../ui/kit/names';
import { ShareButton } from '../ui/kit/share';
import { EmptyState, WarningBanner } from '../ui/kit/states';
import { isEmpty, ListingSections } from '../ui/listing';
import { SellerRatings } from '../ui/orders/aftersale/rating';
import { SellerReputation } from '../ui/orders/aftersale/reputation';
import { ReportDialog } from '../ui/report';
import Missing from './missing';
import '../styles/images.css';

const PROFILE_POLL_MS = 30_000;
const LISTING_POLL_MS = 5_000;

async function loadListing(seller: string, signal: AbortSignal): Promise<Listing> {
  const [listing, shows] = await Promise.all([fetchListing(signal, seller), listSellerShows(seller, signal)]);
  const lots = new Set(shows.flatMap((show) => show.lots.map((lot) => lot.auction)));
  return {
    ...listing,
    open: listing.open.filter(({ auction }) => !lots.has(auction.id)),
    shows: shows
      .filter((show) => show.lots.length > 0 || show.phase === 'live' || show.start_at_ms)
      .map((show) => ({
        ...show,
        has_video: show.stream != null,
        viewers: 0,
        lots: show.lots.length,
        next_lots: upcoming(show),
      })),
  };
}

export default function Profile({ id = '' }: { id?: string }): VNode {
  const me = users.bidder.value?.id;
  const load = async (signal: AbortSignal) => (await getSeller(id, signal).catch(ignoreNotFound)) ?? null;
  const { data: seller, hasFailed: failed, reload } = usePolling(PROFILE_POLL_MS, load, [me]);
  const { data: listing, hasFailed: listingFailed } = usePolling(
    LISTING_POLL_MS,
    seller ? (signal) => loadListing(seller.id, signal) : undefined,
    [seller?.id],
  );
  useTitle(seller ? userName(seller.id, seller.name) : undefined);
  if (seller === null) return <Missing />;
  const live = listing?.shows.find(isOnAir);
  return (
    <>
      <section class="profile">
        <div class="profile-banner" style={{ '--hue': hue(seller?.id ?? id) }}>
          {seller && <SellerImage id={seller.id} kind="banner" />}
        </div>
        {seller && (
          <ProfileHeader seller={seller} isMine={seller.id === me} isLive={live !== undefined} onFollow={reload} />
        )}
      </section>
      {failed || listingFailed ? <WarningBanner text={t('ui.loadFailed')} /> : !listing && <SkeletonCards />}
      {live && <FeaturedShow show={live} />}
      {listing && <ListingSections listing={{ ...listing, shows: listing.shows.filter((show) => show !== live) }} />}
      {listing && isEmpty(listing) && <EmptyState icon={<Tag />} title={t('profile.empty')} />}
      {seller && <SellerRatings seller={seller.id} />}
    </>
  );
}

function ProfileHeader({
  seller,
  isMine,
  isLive,
  onFollow,
}: {
  seller: Seller;
  isMine: boolean;
  isLive: boolean;
  onFollow: () => void;
}): VNode {
  const [isReporting, setReporting] = useState(false);
  const name = userName(seller.id, seller.name);
  return (
    <div class="profile-row">
      <Avatar id={seller.id} name={name} size={96} live={isLive} photo />
      <div class="profile-name">
        <h1 tabIndex={-1}>{name}</h1>
        <p class="profile-stats">
          {seller.handle && <span>@{seller.handle}</span>}
          {isMember(seller.id) ? (
            <strong data-testid="followers">{tn('profile.followers', seller.followers)}</strong>
          ) : (
            <span>{t('user.guest')}</span>
          )}
          <SellerReputation seller={seller.id} />
          {seller.since_ms != null && (
            <span>
              {t('profile.joined', {
                when: new Date(seller.since_ms).toLocaleDateString(locale.value, { year: 'numeric', month: 'long' }),
              })}
            </span>
          )}
        </p>
        {seller.bio && (
          <p class="profile-bio" data-testid="bio">
            {seller.bio}
          </p>
        )}
      </div>
      <div class="lever-row">
        {isMine && isMember(seller.id) && (
          <a class="button soft" href="/me">
            {t('profile.edit')}
          </a>
        )}
        <FollowButton seller={seller.id} known={seller.following} onChange={onFollow} />
        {isModerator.value && !isMine && isMember(seller.id) && <TakeDownImages seller={seller.id} />}
        <ShareButton
          title={name}
          path={href({ page: 'seller', id: seller.handle ?? seller.id })}
          class="icon-button soft"
        />
        {!isMine && (
          <button
            type="button"
            class="icon-button soft"
            aria-label={t('report.action')}
            data-testid="report-user"
            onClick={() => setReporting(true)}
          >
            <Flag />
          </button>
        )}
      </div>
      {isReporting && (
        <ReportDialog target={{ kind: 'user', id: seller.id }} name={name} onClose={() => setReporting(false)} />
      )}
    </div>
  );
}

/** The home page: a wall of shows by category. It polls, because joining rooms would count its visitors as viewers. */
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import { isOnAir } from '../core/home';
import { lang, t } from '../i18n';
import { searchShows } from '../net/discovery';
import { hasAccount } from '../net/session';
import { site } from '../state/branding';
import { categoryName, useCategories } from '../state/catalog';
import { useTitle } from '../state/chrome';
import { home, type Listing, refreshHome } from '../state/home';
import { summary } from '../state/mine';
import { usePolling } from '../state/polling';
import { query } from '../state/navigation';
import { CardSection, showCards, SkeletonCards } from '../ui/cards';
import { FeaturedShow } from '../ui/home/featured';
import { OWN_SCHEDULE_PATH, OwnSchedule, Schedule, SCHEDULE_PATH } from '../ui/home/schedule';
import { Camera } from '../ui/icons';
import { EmptyState, WarningBanner } from '../ui/kit/states';
import { isEmpty, ListingSections } from '../ui/listing';

const POLL_MS = 2_000;
const CATEGORY_POLL_MS = 10_000;

export default function Home(): VNode {
  useTitle(t('home.title'));
  const { path, content } = viewOf(new URLSearchParams(query.value));
  const { headline } = site.value;
  return (
    <>
      <section class="pitch">
        <div>
          <h1 tabIndex={-1}>{headline ? headline[lang.value] || headline.en || headline.ko : t('home.headline')}</h1>
          <p>{t('home.pitch')}</p>
        </div>
        <a class="button small" href="/studio">
          {t('home.sell')}
        </a>
      </section>
      <CategoryChips current={path} />
      {content}
    </>
  );
}

/** What the query selects, and the path of its chip. */
function viewOf(params: URLSearchParams): { path: string; content: VNode } {
  const view = params.get('view');
  const category = params.get('category')?.slice(0, 32);
  const fromMs = Number(/^\d{1,14}$/.exec(params.get('from') ?? '')?.[0] ?? 0);
  if (view === 'schedule') return { path: SCHEDULE_PATH, content: <Schedule fromMs={fromMs} /> };
  if (view === 'mine' && hasAccount.value) return { path: OWN_SCHEDULE_PATH, content: <OwnSchedule /> };
  if (category) return { path: `/?category=${category}`, content: <CategoryWall key={category} category={category} /> };
  return { path: '/', content: <Wall /> };
}

function CategoryChips({ current }: { current: string }): VNode {
  const categories = useCategories();
  const chip = (path: string, name: string): VNode => (
    <a key={path} class="chip" href={path} aria-current={path === current ? 'true' : undefined}>
      {name}
    </a>
  );
  return (
    <nav class="chips categories" aria-label={t('wall.categories')}>
      {chip('/', t('wall.all'))}
      {chip(SCHEDULE_PATH, t('schedule.title'))}
      {hasAccount.value && chip(OWN_SCHEDULE_PATH, t('schedule.mine'))}
      {categories.map((category) => chip(`/?category=${category.id}`, categoryName(category)))}
    </nav>
  );
}

/** Features the top live show. It keeps that place while it is on air, so that a change of rank moves no link. */
function Sections({ listing, linked = false }: { listing: Listing; linked?: boolean }): VNode {
  const featuredId = useRef<string | undefined>(undefined);
  const onAir = listing.shows.filter(isOnAir);
  const featured = onAir.find(({ id }) => id === featuredId.current) ?? onAir[0];
  featuredId.current = featured?.id;
  const others = listing.shows.filter((show) => show !== featured);
  const followed = others.filter((show) => summary.value?.following.includes(show.seller));
  return (
    <>
      {featured && <FeaturedShow show={featured} />}
      <CardSection title={t('schedule.followed')} all={{ href: OWN_SCHEDULE_PATH, testId: 'all-followed' }}>
        {showCards(followed)}
      </CardSection>
      <ListingSections
        listing={{ ...listing, shows: others.filter((show) => !followed.includes(show)) }}
        linked={linked}
      />
    </>
  );
}

function Wall(): VNode {
  const { hasFailed: failed } = usePolling(POLL_MS, refreshHome, []);
  const listing = home.value;
  return (
    <>
      {failed && <WarningBanner text={t('home.error')} />}
      {!listing && !failed && <SkeletonCards />}
      {listing && <Sections listing={listing} linked />}
      {listing && isEmpty(listing) && (
        <EmptyState icon={<Camera />} title={t('home.empty')} text={t('home.emptyText')}>
          <a class="button" href="/studio">
            {t('home.sell')}
          </a>
        </EmptyState>
      )}
    </>
  );
}

/** The home page's list has only the top shows of the whole site, so a category's shows come from the search. */
function CategoryWall({ category }: { category: string }): VNode {
  const { data: found, hasFailed: failed } = usePolling(
    CATEGORY_POLL_MS,
    (signal) => searchShows({ category }, signal),
    [],
  );
  const listing = found && { shows: found.shows, open: [], ended: [], isPartial: false, isArchiveDown: false };
  return (
    <>
      {failed && <WarningBanner text={t('home.error')} />}
      {!listing && !failed && <SkeletonCards />}
      {listing && <Sections listing={listing} />}
      {listing && isEmpty(listing) && (
        <EmptyState icon={<Camera />} title={t('wall.empty')}>
          <a class="button soft" href="/">
            {t('wall.browse')}
          </a>
        </EmptyState>
      )}
    </>
  );
}

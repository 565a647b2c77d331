/** Upcoming shows by day, the whole schedule, and the shows that the user has saved or whose sellers they follow. */
import type { VNode } from 'preact';
import type { ShowCard } from '../../core/home';
import { byDay, startOfDay } from '../../core/schedule';
import { locale, t } from '../../i18n';
import { getOwnSchedule, searchShows } from '../../net/discovery';
import { users } from '../../net/session';
import { usePolling } from '../../state/polling';
import { CardSection, showCards, SkeletonCards } from '../cards';
import { Bell, Calendar } from '../icons';
import { EmptyState, WarningBanner } from '../kit/states';

const POLL_MS = 15_000;
const DAY_CHIPS = 7;
/** The shows in a full response of the search. */
const PAGE_SIZE = 60;
export const SCHEDULE_PATH = '/?view=schedule';
export const OWN_SCHEDULE_PATH = '/?view=mine';

function dayName(dayMs: number): string {
  if (dayMs === startOfDay(Date.now())) return t('schedule.today');
  if (dayMs === startOfDay(Date.now(), 1)) return t('schedule.tomorrow');
  return new Date(dayMs).toLocaleDateString(locale.value, { weekday: 'short', month: 'short', day: 'numeric' });
}

export const daySections = (shows: ShowCard[]): VNode[] =>
  byDay(shows, Date.now()).map(([day, ofDay]) => (
    <CardSection key={day} title={dayName(day)}>
      {showCards(ofDay)}
    </CardSection>
  ));

function LoadStatus({ data, hasFailed }: { data: { partial: boolean } | undefined; hasFailed: boolean }): VNode | null {
  if (!hasFailed && !data?.partial) return data ? null : <SkeletonCards />;
  return <WarningBanner text={t(hasFailed ? 'home.error' : 'found.partial')} />;
}

/** The shows from `fromMs` on. Zero includes the overdue ones. */
export function Schedule({ fromMs }: { fromMs: number }): VNode {
  const { data, hasFailed } = usePolling(POLL_MS, (signal) => searchShows({ from_ms: fromMs }, signal), [fromMs]);
  const days = Array.from({ length: DAY_CHIPS }, (_, n) => startOfDay(Date.now(), n));
  const current = startOfDay(Math.max(fromMs, Date.now()));
  const lastMs = data?.shows[PAGE_SIZE - 1]?.start_at_ms;
  return (
    <>
      <nav class="chips categories days" aria-label={t('schedule.days')}>
        {days.map((day, n) => (
          <a
            key={day}
            class="chip"
            href={n === 0 ? SCHEDULE_PATH : `${SCHEDULE_PATH}&from=${day}`}
            aria-current={day === current ? 'date' : undefined}
          >
            {dayName(day)}
          </a>
        ))}
      </nav>
      <LoadStatus data={data} hasFailed={hasFailed} />
      <div class="sections" data-testid="schedule">
        {daySections(data?.shows ?? [])}
      </div>
      {data?.shows.length === 0 && <EmptyState icon={<Calendar />} title={t('schedule.empty')} />}
      {lastMs != null && (
        <a class="button soft group" href={`${SCHEDULE_PATH}&from=${Math.max(lastMs, fromMs + 1)}`}>
          {t('schedule.later')}
        </a>
      )}
    </>
  );
}

export function OwnSchedule(): VNode {
  const { data, hasFailed } = usePolling(POLL_MS, getOwnSchedule, [users.bidder.value?.id]);
  return (
    <>
      <LoadStatus data={data} hasFailed={hasFailed} />
      <div class="sections" data-testid="own-schedule">
        <CardSection title={t('schedule.saved')}>{showCards(data?.saved ?? [])}</CardSection>
        <CardSection title={t('schedule.followed')}>{showCards(data?.followed ?? [])}</CardSection>
      </div>
      {data && data.saved.length + data.followed.length === 0 && (
        <EmptyState icon={<Bell />} title={t('schedule.mineEmpty')} text={t('schedule.mineEmptyText')}>
          <a class="button soft" href={SCHEDULE_PATH}>
            {t('schedule.title')}
          </a>
        </EmptyState>
      )}
    </>
  );
}

/** The field of a show's form that repeats it weekly, and the time zone that is sent with its start. */
import type { VNode } from 'preact';
import type { Show } from '../../core/show';
import { t } from '../../i18n';
import { problemOf } from '../../net/api';
import { getShowSchedule, type ShowDetails } from '../../net/studio';
import { usePolling } from '../../state/polling';

const POLL_MS = 10_000;

interface Repeat {
  field: VNode | null;
  details: Pick<ShowDetails, 'time_zone' | 'repeats_weekly'>;
}

interface RepeatOptions {
  hasStart: boolean;
  isNewStart: boolean;
  /** `undefined` while the seller leaves the stored setting alone. */
  chosen: boolean | undefined;
  onChoose: (chosen: boolean | undefined) => void;
}

/** A show keeps its time zone when its seller edits it while traveling, and one without gets it only with a new schedule. */
export function useRepeat(show: Show | undefined, { hasStart, isNewStart, chosen, onChoose }: RepeatOptions): Repeat {
  const load =
    show?.phase === 'upcoming' && !show.rehearsal
      ? (signal: AbortSignal) => getShowSchedule(show.id, signal)
      : undefined;
  const { data: stored } = usePolling(POLL_MS, load, [show?.id, show?.phase]);
  if (!hasStart || (show && !stored)) return { field: null, details: {} };
  const zone = stored?.time_zone ?? new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const wasOn = stored?.repeats_weekly ?? false;
  const isOn = chosen ?? wasOn;
  const toggle = () => onChoose(isOn === wasOn ? !isOn : undefined);
  const field = (
    <div>
      <label class="check">
        <input type="checkbox" data-testid="repeat-weekly" checked={isOn} onChange={toggle} />
        {t('studio.show.repeat')}
      </label>
      {isOn && <p class="hint">{t('studio.show.repeatHint', { zone })}</p>}
    </div>
  );
  if (chosen !== undefined || !show) return { field, details: { time_zone: zone, repeats_weekly: isOn } };
  return { field, details: isNewStart ? { time_zone: zone } : {} };
}

/** A browser's time zone can be newer than the server's database. Only a weekly show cannot do without it. */
export async function saveWithZone(details: ShowDetails, save: (details: ShowDetails) => Promise<Show>): Promise<Show> {
  try {
    return await save(details);
  } catch (caught) {
    const { time_zone: zone, ...rest } = details;
    if (!zone || rest.repeats_weekly || problemOf(caught).field !== 'time_zone') throw caught;
    return save(rest);
  }
}

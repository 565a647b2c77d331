/** The buttons that save an upcoming show and add it to a calendar. */
import type { VNode } from 'preact';
import type { Show } from '../../core/show';
import { t } from '../../i18n';
import { setShowSaved } from '../../net/discovery';
import { users } from '../../net/session';
import { summary } from '../../state/mine';
import { Bell, Calendar, Check } from '../icons';
import { useSubscription } from '../subscription';

interface ShowProps {
  show: Pick<Show, 'id' | 'title' | 'seller' | 'start_at_ms'>;
}

const useSaved = (id: string) =>
  useSubscription({
    id,
    known: summary.value?.saved_shows?.includes(id),
    save: (saves) => setShowSaved(id, saves),
    signInText: 'save.signIn',
    savedText: 'save.done',
  });

/** For a show's card. */
export function SaveShowChip({ show }: ShowProps): VNode | null {
  const { isOn: isSaved, toggle } = useSaved(show.id);
  if (show.seller === users.bidder.value?.id) return null;
  return (
    <button type="button" class="chip card-save" aria-pressed={isSaved} data-testid="save-show" onClick={toggle}>
      {isSaved ? <Check /> : <Bell />}
      {t(isSaved ? 'save.saved' : 'save.action')}
      <span class="quiet">: {show.title}</span>
    </button>
  );
}

export function LobbyActions({ show }: ShowProps): VNode {
  const { isOn: isSaved, toggle } = useSaved(show.id);
  return (
    <div class="dialog-actions">
      <button
        type="button"
        class={isSaved ? 'button soft' : 'button'}
        aria-pressed={isSaved}
        data-testid="save-show"
        onClick={toggle}
      >
        {isSaved ? <Check /> : <Bell />}
        {t(isSaved ? 'save.saved' : 'save.action')}
      </button>
      {show.start_at_ms != null && (
        <a class="button soft" href={`/api/v1/shows/${show.id}/calendar.ics`} download="" data-testid="calendar">
          <Calendar />
          {t('save.calendar')}
        </a>
      )}
    </div>
  );
}

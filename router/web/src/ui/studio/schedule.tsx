/** Sets the time at which a stand-alone auction starts. */
import type { VNode } from 'preact';
import type { Auction } from '../../core/types';
import { t, when } from '../../i18n';
import { getAuction, Refused } from '../../net/api';
import { schedule } from '../../net/listings';
import { useEditor } from '../../state/editor';
import { Dialog } from '../kit/dialog';
import { EditorStatus } from '../kit/editorstatus';
import { localDateTime } from './fields';

const toDraft = (auction: Auction) => ({ startAt: localDateTime(auction.start_at_ms) });
const describeStart = (startAt: string): string => startAt && when(new Date(startAt).getTime());

export function ScheduleDialog({ auction, onClose }: { auction: Auction; onClose: () => void }): VNode {
  const load = () => getAuction(auction.id, 'seller');
  const editor = useEditor({ record: auction, toDraft, load });
  const { startAt } = editor.draft;
  const startAtMs = new Date(startAt).getTime();
  const isPast = startAtMs <= Date.now();
  const write = async (shown: Auction): Promise<Auction> => {
    // The endpoint takes no version, so the page compares the start itself.
    const current = await load();
    if (toDraft(current).startAt !== toDraft(shown).startAt)
      throw new Refused({ code: 'outdated', title: '', status: 412 });
    // The field drops the seconds of a start that was left alone.
    if (startAt === toDraft(current).startAt) return current;
    await schedule(auction.id, startAtMs);
    return { ...current, start_at_ms: startAtMs };
  };
  const submit = (event: Event) => {
    event.preventDefault();
    editor.save(write, onClose);
  };
  return (
    <Dialog title={t('studio.schedule')} onClose={onClose}>
      <form class="schedule stack" onSubmit={submit}>
        <div class="field">
          <label for="start-at">{t('studio.scheduleAt')}</label>
          <input
            id="start-at"
            type="datetime-local"
            aria-describedby="start-at-hint"
            aria-invalid={isPast}
            value={startAt}
            onInput={(event) => editor.change({ startAt: event.currentTarget.value })}
          />
          <p id="start-at-hint" class={isPast ? 'field-error' : 'hint'}>
            {t(isPast ? 'studio.err.past' : 'studio.scheduleHint')}
          </p>
        </div>
        <EditorStatus editor={editor} labels={{ startAt: [t('studio.scheduleAt'), describeStart] }} />
        <button type="submit" class="button big" disabled={editor.isBusy || startAt === '' || isPast}>
          {t('studio.scheduleGo')}
        </button>
      </form>
    </Dialog>
  );
}

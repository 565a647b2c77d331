/** Adds an auction to a member's watchlist, which notifies them when it starts. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import { listMine, watchAuction } from '../net/api';
import { hasAccount } from '../net/session';
import { summary } from '../state/mine';
import { Bookmark, Check } from './icons';
import { useSubscription } from './subscription';

export function WatchStar({ id }: { id: string }): VNode | null {
  const { isOn: on, toggle: turn } = useSubscription({
    id,
    known: summary.value && summary.value.watching.includes(id),
    load: async (signal) => (await listMine('watching', signal)).some((one) => one.auction.id === id),
    save: (watches) => watchAuction(id, watches),
  });
  if (!hasAccount.value || summary.value === undefined) return null;
  return <button type="button" class="chip watch" aria-pressed={on} data-testid="watch" onClick={turn}>{on ? <Check /> : <Bookmark />}{t('watch.save')}</button>;
}

/** Adds an auction to a member's watchlist, which notifies them when it starts. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../i18n';
import { listMine, watchAuction } from '../net/api';
import { offerPush } from '../net/push';
import { hasAccount } from '../net/session';
import { summary } from '../state/mine';
import { Bookmark, Check } from './icons';

export function WatchStar({ id }: { id: string }): VNode | null {
  const [on, setOn] = useState<boolean | undefined>(undefined);
  const known = hasAccount.value;
  const listed = summary.value && summary.value.watching.includes(id);
  useEffect(() => {
    if (!known) return;
    if (listed !== null) return setOn(listed);
    listMine('watching').then((mine) => setOn(mine.some((one) => one.auction.id === id)), () => setOn(false));
  }, [id, known, listed]);
  if (!known || on === undefined) return null;
  const turn = () => {
    setOn(!on);
    if (!on) offerPush();
    watchAuction(id, !on).catch(() => setOn(on));
  };
  return <button type="button" class="chip watch" aria-pressed={on} data-testid="watch" onClick={turn}>{on ? <Check /> : <Bookmark />}{t('watch.save')}</button>;
}

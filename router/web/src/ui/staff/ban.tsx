/** Bans a user, after a question that says what the ban ends. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import { listAuctions } from '../../net/listings';
import { listSellerShows } from '../../net/social';
import { usePaged } from '../../state/paged';
import { confirmAction } from '../kit/dialog';
import { submitted } from '../kit/forms';
import { GuardedButton } from '../kit/guarded';
import { PageEnd } from '../kit/states';

/** The seller's open auctions and shows, by title. */
function OpenSales({ seller }: { seller: string }): VNode {
  const [isPartial, setPartial] = useState(false);
  const list = usePaged(async (_, signal) => {
    const [auctions, shows] = await Promise.all([
      listAuctions({ seller, states: 'live,scheduled', signal }),
      listSellerShows(seller, signal),
    ]);
    setPartial(auctions.missing);
    return { items: [...shows.filter(({ phase }) => phase !== 'ended'), ...auctions.items] };
  });
  return (
    <div data-testid="ban-ends">
      {Boolean(list.items?.length) && <strong>{t('staff.banEnds')}</strong>}
      <ul>
        {list.items?.map(({ id, title }) => (
          <li key={id} class="truncate">
            {title}
          </li>
        ))}
      </ul>
      {isPartial ? <p>{t('staff.banEndsMore')}</p> : <PageEnd list={list} empty={<p>{t('staff.banEndsNothing')}</p>} />}
    </div>
  );
}

interface BanFormProps {
  id: string;
  name: string;
  /** The name of the reason's input, and of the request's field. */
  field: 'blocked' | 'reason';
  onBan: (reason: string) => void;
}

export function BanForm({ id, name, field, onBan }: BanFormProps): VNode {
  const submit = (event: Event): void => {
    const reason = submitted(event)(field);
    const [title, text] = [t('staff.banAsk', { name }), t('staff.banText', { reason })];
    confirmAction({ title, text, yes: t('staff.ban'), children: <OpenSales seller={id} /> }, () => onBan(reason));
  };
  return (
    <form class="row" onSubmit={submit}>
      <input
        name={field}
        required
        pattern=".*\S.*"
        maxLength={200}
        aria-label={t('staff.banReason')}
        placeholder={t('staff.banReason')}
      />
      <GuardedButton meaning={id} type="submit" class="button danger" data-verb="ban">
        {t('staff.ban')}
      </GuardedButton>
    </form>
  );
}

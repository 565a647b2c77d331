/** The staff's lists of applications to sell, and the approval of an account that has not applied. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { href } from '../../core/routes';
import { t, when } from '../../i18n';
import { isOperator } from '../../net/session';
import { type ApprovalStatus, decideApplication, listApplications, type SellerApplication } from '../../net/site';
import { searchUsers, type UserMatch } from '../../net/social';
import { useSingleAction } from '../../state/action';
import { usePaged } from '../../state/paged';
import { useSite } from '../../state/site';
import { Person } from '../icons';
import { GuardedButton } from '../kit/guarded';
import { userName } from '../kit/names';
import { EmptyState, ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import '../../styles/site.css';

const STATUSES = ['pending', 'approved', 'rejected'] as const;

export function SellersTab(): VNode {
  const [status, setStatus] = useState<ApprovalStatus>('pending');
  const [approvals, setApprovals] = useState(0);
  const { selling } = useSite();
  return (
    <section class="stack" data-testid="sellers">
      <h2 class="quiet">{t('staff.tab.sellers')}</h2>
      {selling === 'open' && <p class="banner">{t('sellers.open')}</p>}
      <div class="chips">
        {STATUSES.map((one) => (
          <button key={one} type="button" class="chip" aria-pressed={one === status} onClick={() => setStatus(one)}>
            {t(`sellers.${one}`)}
          </button>
        ))}
      </div>
      <Applications key={`${status} ${approvals}`} status={status} />
      {isOperator.value && <DirectApproval onApproved={() => setApprovals((count) => count + 1)} />}
    </section>
  );
}

function Applications({ status }: { status: ApprovalStatus }): VNode {
  const list = usePaged((cursor) => listApplications(status, cursor));
  const isEmpty = list.items?.length === 0 && list.next === undefined;
  return (
    <>
      {isEmpty && <EmptyState icon={<Person />} title={t(`sellers.none.${status}`)} />}
      {list.items?.map((item, index) => (
        <Application
          key={item.user}
          item={item}
          index={index}
          onDecided={() => list.update((items) => items.filter((one) => one !== item))}
        />
      ))}
      <PageEnd list={list} />
    </>
  );
}

interface ApplicationProps {
  item: SellerApplication;
  index: number;
  onDecided: () => void;
}

function Application({ item, index, onDecided }: ApplicationProps): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [note, setNote] = useState('');
  const name = userName(item.user, item.name);
  const decide = (isApproved: boolean): void =>
    run(async () => {
      await decideApplication(item.user, isApproved, note.trim());
      toast(t(isApproved ? 'sellers.didApprove' : 'sellers.didReject', { name }));
      onDecided();
    });
  return (
    <article class="panel stack" aria-label={name} data-applicant={item.user}>
      <div class="panel-head">
        <h3 class="case-title">
          <a href={href({ page: 'seller', id: item.user })}>{name}</a>
        </h3>
        <span class="hint">{when(item.changed_ms)}</span>
      </div>
      {item.message && <p class="case-reports site-message">{item.message}</p>}
      {item.note && <p class="hint site-message">{t('sellers.noted', { note: item.note })}</p>}
      {isOperator.value && (
        <div class="staff-form">
          <input
            name="note"
            maxLength={500}
            aria-label={t('sellers.note')}
            placeholder={t('sellers.note')}
            value={note}
            onInput={(event) => setNote(event.currentTarget.value)}
          />
          {item.status !== 'rejected' && (
            <GuardedButton meaning={index} class="button soft" aria-disabled={isBusy} onClick={() => decide(false)}>
              {t(item.status === 'approved' ? 'sellers.revoke' : 'sellers.reject')}
            </GuardedButton>
          )}
          {item.status !== 'approved' && (
            <GuardedButton meaning={index} class="button" aria-disabled={isBusy} onClick={() => decide(true)}>
              {t('sellers.approve')}
            </GuardedButton>
          )}
        </div>
      )}
      <ErrorLine problem={problem} />
    </article>
  );
}

function DirectApproval({ onApproved }: { onApproved: () => void }): VNode {
  const [text, setText] = useState('');
  const [matches, setMatches] = useState<UserMatch[] | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  const search = (event: Event): void => {
    event.preventDefault();
    run(() => searchUsers(text.trim()).then(setMatches));
  };
  const approve = ({ id, name }: UserMatch): void =>
    run(async () => {
      await decideApplication(id, true, '');
      toast(t('sellers.didApprove', { name }));
      setMatches(undefined);
      onApproved();
    });
  return (
    <details class="panel disclosure">
      <summary>{t('sellers.direct')}</summary>
      <div class="stack">
        <form class="staff-form" onSubmit={search}>
          <input
            type="search"
            required
            minLength={2}
            maxLength={254}
            aria-label={t('sellers.search')}
            placeholder={t('sellers.search')}
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
          <button type="submit" class="button soft" aria-disabled={isBusy}>
            {t('sellers.find')}
          </button>
        </form>
        {matches?.length === 0 && (
          <p class="empty" role="status">
            {t('sellers.noMatch')}
          </p>
        )}
        {matches?.map((match) => (
          <div key={match.id} class="staff-row">
            <p class="staff-row-text">
              <strong>{match.name}</strong>
              <span class="hint">{match.email ?? match.id}</span>
            </p>
            <GuardedButton class="button small" aria-disabled={isBusy} onClick={() => approve(match)}>
              {t('sellers.approve')}
              <span class="quiet"> {match.name}</span>
            </GuardedButton>
          </div>
        ))}
        <ErrorLine problem={problem} />
      </div>
    </details>
  );
}

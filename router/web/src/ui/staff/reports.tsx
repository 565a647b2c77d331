/** The queue of reported users, items and shows. Reports about one subject form one case. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isGuest, isMember } from '../../core/names';
import { href } from '../../core/routes';
import { t, tn, when } from '../../i18n';
import { isModerator, oversees } from '../../net/session';
import { endReportedShow, listReports, type ReportCase, resolveReport } from '../../net/social';
import { useSingleAction } from '../../state/action';
import { usePaged } from '../../state/paged';
import { Flag } from '../icons';
import { FilterChips } from '../kit/chips';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { userName } from '../kit/names';
import { EmptyState, ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { BidderPanel } from './bidder';

const PAGES = { user: 'seller', auction: 'room', show: 'show' } as const;

export function Reports(): VNode {
  const [status, setStatus] = useState<'open' | 'closed'>('open');
  return (
    <section class="stack" data-testid="reports">
      <h2 class="quiet">{t('staff.tab.reports')}</h2>
      <FilterChips
        filters={['open', 'closed']}
        current={status}
        label={t('staff.tab.reports')}
        name={(one) => t(`staff.reports.${one}`)}
        onChange={setStatus}
      />
      <Queue key={status} status={status} />
    </section>
  );
}

function Queue({ status }: { status: 'open' | 'closed' }): VNode {
  const list = usePaged((cursor) => listReports(status, cursor));
  return (
    <>
      {list.items?.map((item, index) => (
        <Case
          key={`${item.id} ${item.resolution ? index : ''}`}
          item={item}
          index={index}
          onResolved={() => list.update((items) => items.filter((one) => one !== item))}
        />
      ))}
      <PageEnd list={list} empty={<EmptyState icon={<Flag />} title={t(`staff.reports.none.${status}`)} />} />
    </>
  );
}

/** Loads on request, so that a long queue costs no request per case. */
function GuestActions({ id }: { id: string }): VNode {
  const [isOpen, setOpen] = useState(false);
  return isOpen ? (
    <BidderPanel id={id} />
  ) : (
    <p>
      <button type="button" class="link" data-verb="manage-guest" onClick={() => setOpen(true)}>
        {t('bidder.manageGuest')}
      </button>
    </p>
  );
}

function Case({ item, index, onResolved }: { item: ReportCase; index: number; onResolved: () => void }): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [note, setNote] = useState('');
  const resolve = (outcome: 'actioned' | 'dismissed') =>
    run(() => resolveReport(item.id, outcome, note.trim()).then(onResolved));
  const [isConfirming, setConfirming] = useState(false);
  const endShow = (): void => {
    setConfirming(false);
    run(async () => {
      await endReportedShow(item.id, note.trim());
      toast(t('dashboard.showEnded'));
      onResolved();
    });
  };
  const { resolution } = item;
  const account = item.kind === 'user' ? item.subject : item.owner;
  return (
    <article class="panel stack" data-case={item.subject}>
      <div class="panel-head">
        <h3 class="case-title">
          <span class="badge">{t(`staff.kind.${item.kind}`)}</span>
          <a href={href({ page: PAGES[item.kind], id: item.subject })}>{item.title || item.subject}</a>
        </h3>
        {resolution ? (
          <span class="badge good">{t(`staff.outcome.${resolution.outcome}`)}</span>
        ) : (
          <span class="badge bad">{tn('staff.reportCount', item.count)}</span>
        )}
      </div>
      <ul class="case-reports">
        {item.reports.map((report) => (
          <li key={report.by}>
            <p>
              <strong>{t(`report.reason.${report.reason}`)}</strong>{' '}
              <span class="hint">
                {userName(report.by, report.name)} · {when(report.at_ms)}
              </span>
            </p>
            {report.note && <p class="muted">{report.note}</p>}
          </li>
        ))}
      </ul>
      {resolution && (
        <p class="hint">
          {[userName(resolution.by), when(resolution.at_ms), resolution.note].filter(Boolean).join(' · ')}
        </p>
      )}
      {!resolution && oversees.value && (
        <div class="case-links">
          {item.kind === 'auction' && (
            <a class="link" href={`/staff?tab=auctions&q=${item.subject}`}>
              {t('staff.manageAuction')}
            </a>
          )}
          {account && isMember(account) && (
            <a class="link" href={`/staff?tab=users&q=${account}`}>
              {t(item.kind === 'user' ? 'staff.manageUser' : 'staff.manageSeller')}
            </a>
          )}
        </div>
      )}
      {!resolution && isModerator.value && account && isGuest(account) && <GuestActions id={account} />}
      {!resolution && isModerator.value && (
        <div class="staff-form">
          <input
            name="note"
            maxLength={200}
            aria-label={t('staff.note')}
            placeholder={t('staff.note')}
            value={note}
            onInput={(e) => setNote(e.currentTarget.value)}
          />
          <GuardedButton
            meaning={index}
            class="button soft"
            data-verb="dismiss"
            aria-disabled={isBusy}
            onClick={() => resolve('dismissed')}
          >
            {t('staff.dismiss')}
          </GuardedButton>
          <GuardedButton
            meaning={index}
            class="button"
            data-verb="resolve"
            aria-disabled={isBusy}
            onClick={() => resolve('actioned')}
          >
            {t('staff.resolve')}
          </GuardedButton>
          {item.kind === 'show' && (
            <button
              type="button"
              class="button danger"
              data-verb="end-show"
              aria-disabled={isBusy}
              onClick={() => setConfirming(!isBusy)}
            >
              {t('dashboard.endShow')}
            </button>
          )}
        </div>
      )}
      {isConfirming && (
        <Confirm
          danger
          title={t('dashboard.endShowAsk')}
          text={t('dashboard.endShowText')}
          yes={t('dashboard.endShow')}
          onYes={endShow}
          onNo={() => setConfirming(false)}
        >
          <p>
            <strong>{item.title}</strong>
          </p>
        </Confirm>
      )}
      <ErrorLine problem={problem} />
    </article>
  );
}

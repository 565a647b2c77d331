/** The queue of reported users, items and shows. Reports about one subject form one case. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isGuest, isMember } from '../../core/names';
import { href } from '../../core/routes';
import { t, tn, when } from '../../i18n';
import { isModerator, oversees } from '../../net/session';
import { listReports, type ReportCase, type Resolution, resolveReport } from '../../net/social';
import { useSingleAction } from '../../state/action';
import { explainOutdated, type Facts } from '../../state/outdated';
import { usePaged } from '../../state/paged';
import { Flag } from '../icons';
import { FilterChips } from '../kit/chips';
import { confirmAction, confirmDiscard } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { userName } from '../kit/names';
import { EmptyState, ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { BidderPanel } from './bidder';
import { useCurrentQueue } from './queues';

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
        onChange={(next) => confirmDiscard(() => setStatus(next))}
      />
      <Queue key={status} status={status} />
    </section>
  );
}

function Queue({ status }: { status: 'open' | 'closed' }): VNode {
  const list = usePaged((cursor) => listReports(status, cursor));
  useCurrentQueue(status === 'open' ? 'reports' : status, list, ({ id }) => id);
  return (
    <>
      {list.items?.map((item, index) => (
        <Case
          key={`${item.id} ${item.resolution ? index : ''}`}
          item={item}
          index={index}
          refresh={async () => (await list.refresh()).find(({ id }) => id === item.id)}
          onResolved={() => list.update((items) => items.filter(({ id }) => id !== item.id))}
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

const factsOf = ({ count, reports }: ReportCase): Facts => ({
  [t('staff.tab.reports')]: String(count),
  [t('report.why')]: reports
    .map(({ reason, by, name, note }) =>
      [t(`report.reason.${reason}`), `(${userName(by, name)})`, note].join(' ').trim(),
    )
    .join('\n'),
});

interface CaseProps {
  item: ReportCase;
  index: number;
  refresh: () => Promise<ReportCase | undefined>;
  onResolved: () => void;
}

function Case({ item, index, refresh, onResolved }: CaseProps): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [note, setNote] = useState('');
  const close = (
    resolution: Omit<Resolution, 'note'>,
    question: { title: string; text: string; yes: string },
  ): void => {
    if (isBusy) return;
    const children = <strong>{item.title || item.subject}</strong>;
    confirmAction({ ...question, children }, () =>
      run(async () => {
        await resolveReport(item, { ...resolution, note: note.trim() }).catch(explainOutdated(item, refresh, factsOf));
        if (resolution.end_show) toast(t('dashboard.showEnded'));
        onResolved();
      }),
    );
  };
  const resolve = (outcome: Resolution['outcome']): void =>
    close(
      { outcome },
      {
        title: t('staff.closeAsk'),
        text: t('staff.closeText', { reports: tn('staff.reportCount', item.count) }),
        yes: t(outcome === 'dismissed' ? 'staff.dismiss' : 'staff.resolve'),
      },
    );
  const endShow = (): void =>
    close(
      { outcome: 'actioned', end_show: true },
      { title: t('dashboard.endShowAsk'), text: t('dashboard.endShowText'), yes: t('dashboard.endShow') },
    );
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
            <button type="button" class="button danger" data-verb="end-show" aria-disabled={isBusy} onClick={endShow}>
              {t('dashboard.endShow')}
            </button>
          )}
        </div>
      )}
      <ErrorLine problem={problem} />
    </article>
  );
}

/** The staff's view of the audit log, newest first. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type AuditRead, parseAuditAction, parseAuditRead, splitOutcome } from '../../core/audit';
import { href } from '../../core/routes';
import { isKey, t, when } from '../../i18n';
import { listNames } from '../../net/api';
import { listAuditEntries } from '../../net/staff';
import { findNames } from '../../state/names';
import { usePaged } from '../../state/paged';
import { List } from '../icons';
import { FilterChips } from '../kit/chips';
import { userName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { UserLink } from './userlink';

function roleName(role: string): string {
  const key = `staff.role.${role}`;
  return isKey(key) ? t(key) : role;
}

function ReadText({ data, orders }: AuditRead): VNode {
  return (
    <>
      <strong>{t(`staff.audit.read.${data}`)}</strong>
      {orders.map(({ auction, offer }, index) => (
        <span key={index}>
          {index > 0 ? ', ' : ' '}
          <a href={`/staff?tab=auctions&q=${auction}`}>{auction}</a>
          {offer > 1 && ` #${offer}`}
        </span>
      ))}
    </>
  );
}

function AuditText({ text }: { text: string }): VNode {
  const read = parseAuditRead(text);
  if (read) return <ReadText {...read} />;
  if (/^(Exported|export) orders\.\w+$/.test(text)) return <strong>{t('dashboard.audit.export')}</strong>;
  const [, show] = /^(?:Ended show|Asked to end show|end) ([\w-]+)$/.exec(text) ?? [];
  if (show)
    return (
      <>
        <strong>{t('dashboard.audit.endShow')}</strong> <a href={href({ page: 'show', id: show })}>{show}</a>
      </>
    );
  const parsed = parseAuditAction(text);
  if (!parsed) return <span lang="en">{text}</span>;
  const { action, kind, target, roles } = parsed;
  return (
    <>
      <strong>{t(`staff.audit.${action}`)}</strong>{' '}
      {kind === 'user' ? <UserLink id={target} /> : <a href={`/staff?tab=auctions&q=${target}`}>{target}</a>}
      {roles && <span class="muted"> → {roles.map(roleName).join(', ') || t('staff.audit.noRoles')}</span>}
    </>
  );
}

function EntryText({ what }: { what: string }): VNode {
  const { text, outcome } = splitOutcome(what);
  return (
    <>
      {outcome && <strong>{t(`staff.audit.outcome.${outcome}`)}: </strong>}
      <AuditText text={text} />
    </>
  );
}

const AUDIT_FILTERS = ['all', 'action', 'read'] as const;
type AuditFilter = (typeof AUDIT_FILTERS)[number];

function AuditEntries({ filter }: { filter: AuditFilter }): VNode {
  const list = usePaged(async (cursor) => {
    const page = await listAuditEntries(cursor, filter === 'all' ? undefined : filter);
    void findNames(
      page.items.flatMap((entry) => [entry.who, parseAuditAction(splitOutcome(entry.what).text)?.target ?? entry.who]),
      listNames,
    );
    return page;
  });
  return (
    <div>
      {list.items?.length === 0 && <EmptyState icon={<List />} title={t('staff.noAudit')} />}
      <ul>
        {list.items?.map((entry, index) => (
          <li key={index} class="staff-row">
            <div class="staff-row-text">
              <p>
                <EntryText what={entry.what} />
                {entry.why && <span class="muted"> ({entry.why})</span>}
              </p>
              <p class="hint">
                {userName(entry.who)} · {when(entry.at_ms)}
              </p>
            </div>
          </li>
        ))}
      </ul>
      <PageEnd list={list} />
    </div>
  );
}

export function AuditLog(): VNode {
  const [filter, setFilter] = useState<AuditFilter>('all');
  return (
    <section class="stack" data-testid="deeds">
      <h2 class="quiet">{t('staff.tab.audit')}</h2>
      <FilterChips
        filters={AUDIT_FILTERS}
        current={filter}
        label={t('staff.tab.audit')}
        name={(one) => t(`staff.audit.filter.${one}`)}
        onChange={setFilter}
      />
      <AuditEntries key={filter} filter={filter} />
    </section>
  );
}

/** The staff's view of the audit log, newest first. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t, when } from '../../i18n';
import { listAuditEntries } from '../../net/staff';
import { usePaged } from '../../state/paged';
import { List } from '../icons';
import { FilterChips } from '../kit/chips';
import { EmptyState, PageEnd } from '../kit/states';
import { AuditEntryText, findAuditNames, personName } from './auditentry';

function actorName(id: string): string {
  if (id.startsWith('token-')) return t('audit.token', { id: id.slice('token-'.length) });
  return personName(id);
}

const AUDIT_FILTERS = ['all', 'action', 'read'] as const;
type AuditFilter = (typeof AUDIT_FILTERS)[number];

function AuditEntries({ filter }: { filter: AuditFilter }): VNode {
  const list = usePaged(async (cursor) => {
    const page = await listAuditEntries(cursor, filter === 'all' ? undefined : filter);
    void findAuditNames(page.items);
    return page;
  });
  return (
    <div>
      {list.items?.length === 0 && <EmptyState icon={<List />} title={t('staff.noAudit')} />}
      <ul>
        {list.items?.map((entry, index) => (
          <li key={index} class="staff-row">
            <div class="staff-row-text">
              <AuditEntryText what={entry.what} />
              {entry.why && <p class="muted audit-detail">{entry.why}</p>}
              <p class="hint">
                {actorName(entry.who)} · {when(entry.at_ms)}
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

/** The changes in the audit log. A demo's visitor may not read it, and sees the cluster map's own entries instead. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { type AdminError, adminError, type AuditPage, getAudit } from '../../net/admin';
import { listNames } from '../../net/api';
import { overview } from '../../state/cluster';
import { findNames } from '../../state/names';
import { SkeletonRows } from '../kit/states';
import { AuditEntryText, auditWords, findAuditNames, personName } from '../staff/auditentry';
import { ErrorNote, formatDate, Section, Table } from './parts';

const TOKEN_PREFIX = 'token-';

export function Actor({ id }: { id: string }): VNode {
  useEffect(() => void findNames([id], listNames), [id]);
  if (!id.startsWith(TOKEN_PREFIX)) return <span>{personName(id)}</span>;
  return (
    <span>
      <span class="badge accent">{t('cluster.token')}</span> {id.slice(TOKEN_PREFIX.length)}
    </span>
  );
}

export function AuditTab(): VNode {
  const [log, setLog] = useState<AuditPage | undefined>(undefined);
  const [error, setError] = useState<AdminError | undefined>(undefined);
  const [filter, setFilter] = useState('');
  const load = (after?: AuditPage): void => {
    setError(undefined);
    getAudit(after?.next ?? undefined).then(
      (page) => {
        setLog({ ...page, items: [...(after?.items ?? []), ...page.items] });
        return findAuditNames(page.items);
      },
      (caught: unknown) => setError(adminError(caught)),
    );
  };
  useEffect(() => load(), []);
  const isDenied = error?.status === 401 || error?.status === 403;
  const entries = log?.items ?? (error && overview.value?.audit.toReversed());
  const needle = filter.trim().toLowerCase();
  const shown = entries?.filter(({ who, what, why }) =>
    [who, personName(who), auditWords(what), why].join(' ').toLowerCase().includes(needle),
  );
  const tools = (
    <div class="row ops-search">
      <input
        type="search"
        aria-label={t('cluster.filter')}
        placeholder={t('cluster.filter')}
        value={filter}
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
      {!isDenied && (
        <button type="button" class="button soft small" data-action="refresh" onClick={() => load()}>
          {t('cluster.audit.refresh')}
        </button>
      )}
    </div>
  );
  return (
    <Section
      title={t('cluster.tab.audit')}
      hint={t(error && !log ? 'cluster.audit.partial' : 'cluster.audit.hint')}
      tools={tools}
    >
      {error && !isDenied && <ErrorNote error={error} />}
      {!shown && !error && <SkeletonRows />}
      {shown?.length === 0 && <p class="empty">{t('cluster.audit.none')}</p>}
      {shown && shown.length > 0 && (
        <div class="audit-table">
          <Table
            label={t('cluster.tab.audit')}
            heads={[t('cluster.col.time'), t('cluster.col.who'), t('cluster.col.action'), t('cluster.col.reason')]}
          >
            {shown.map((entry) => (
              <tr key={`${entry.at_ms}/${entry.what}`} data-actor={entry.who}>
                <td class="faint">{formatDate(entry.at_ms)}</td>
                <td>
                  <Actor id={entry.who} />
                </td>
                <td class="wrap">
                  <AuditEntryText what={entry.what} />
                </td>
                <td class="wrap">{entry.why}</td>
              </tr>
            ))}
          </Table>
        </div>
      )}
      {log?.next && (
        <button type="button" class="button soft" onClick={() => load(log)}>
          {t('cluster.audit.older')}
        </button>
      )}
    </Section>
  );
}

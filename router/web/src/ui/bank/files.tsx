/** The staff's tab for payouts by bank file: what waits for an export, and the files. Auditors can only read it. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { BankFileSummary, WaitingTransfers } from '../../core/bank';
import { freshId } from '../../core/names';
import { money, t, tn, when } from '../../i18n';
import { exportBankFile, listBankFiles } from '../../net/bank';
import { isOperator } from '../../net/session';
import { navigate, query } from '../../state/navigation';
import { usePaged } from '../../state/paged';
import { usePolling } from '../../state/polling';
import { PageEnd, SkeletonRows, WarningBanner } from '../kit/states';
import { FileView } from './file';
import { DecisionDialog, filePath, StatusBadge } from './parts';
import { RestorePanel } from './restore';
import '../../styles/orders.css';

const POLL_MS = 10_000;

export function BankFilesTab(): VNode {
  const id = new URLSearchParams(query.value).get('file');
  return <div class="stack bank-files">{id ? <FileView key={id} id={id} /> : <Overview />}</div>;
}

function Overview(): VNode {
  const { data: page, hasFailed, reload } = usePolling(POLL_MS, (signal) => listBankFiles(undefined, signal), []);
  if (!page) return hasFailed ? <WarningBanner text={t('ui.loadFailed')} /> : <SkeletonRows />;
  const canExport = isOperator.value && page.enabled && !page.restore;
  return (
    <>
      {hasFailed && <WarningBanner text={t('ui.loadFailed')} />}
      {page.restore && <RestorePanel key={page.restore.restored_ms} restore={page.restore} onChange={reload} />}
      <section class="panel stack">
        <h2>{t('bankFile.waiting')}</h2>
        <p class="muted">{t(page.enabled ? 'bankFile.intro' : 'bankFile.off')}</p>
        {page.waiting.length === 0 && <p data-testid="none-waiting">{t('bankFile.noneWaiting')}</p>}
        {page.waiting.map((waiting) => (
          <WaitingRow key={waiting.currency} waiting={waiting} canExport={canExport} />
        ))}
      </section>
      <section class="panel stack" data-testid="bank-files">
        <h2>{t('bankFile.files')}</h2>
        {page.items.length === 0 && <p class="muted">{t('bankFile.noFiles')}</p>}
        <FileRows files={page.items} />
        {page.next && <EarlierFiles key={page.next} start={page.next} />}
      </section>
    </>
  );
}

function WaitingRow({ waiting, canExport }: { waiting: WaitingTransfers; canExport: boolean }): VNode {
  // A second attempt after a lost response gets the same file.
  const [key] = useState(freshId);
  const [isAsking, setAsking] = useState(false);
  const create = async (): Promise<void> => {
    const file = await exportBankFile(waiting.currency, key);
    navigate(filePath(file.summary.id));
  };
  return (
    <div class="staff-row" data-waiting={waiting.currency} data-minor={waiting.amount}>
      <div class="staff-row-text">
        <strong class="money">{money(waiting.amount, waiting.currency)}</strong>
        <p class="hint">{`${tn('bankFile.count', waiting.transfers)} · ${t('bankFile.since', { when: when(waiting.since_ms) })}`}</p>
      </div>
      {canExport && (
        <button type="button" class="button" data-verb="export" onClick={() => setAsking(true)}>
          {t('bankFile.export')}
        </button>
      )}
      {isAsking && (
        <DecisionDialog
          title={t('bankFile.export')}
          text={t('bankFile.export.text')}
          onConfirm={create}
          onClose={() => setAsking(false)}
        />
      )}
    </div>
  );
}

function EarlierFiles({ start }: { start: string }): VNode {
  const list = usePaged(listBankFiles, { items: [], next: start, isLoading: false, problem: undefined });
  return (
    <>
      <FileRows files={list.items ?? []} />
      <PageEnd list={list} />
    </>
  );
}

function FileRows({ files }: { files: BankFileSummary[] }): VNode | null {
  if (files.length === 0) return null;
  return (
    <ul>
      {files.map((file) => (
        <li key={file.id} class="staff-row" data-file={file.id} data-status={file.status}>
          <div class="staff-row-text">
            <a href={filePath(file.id)}>{file.id}</a>
            <p class="hint">{`${when(file.created_ms)} · ${tn('bankFile.count', file.transfers)}`}</p>
          </div>
          <span class="money">{money(file.amount, file.currency)}</span>
          <StatusBadge status={file.status} />
          {file.failed > 0 && <span class="badge bad">{t('bankFile.failedCount', { n: file.failed })}</span>}
        </li>
      ))}
    </ul>
  );
}

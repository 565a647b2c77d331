/** One bank file: its download, its results and its transfers. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type BankFile, mayBeUnsent } from '../../core/bank';
import { money, t, tn, when } from '../../i18n';
import { ignoreNotFound } from '../../net/api';
import { cancelBankFile, getBankFile, recordBankResults } from '../../net/bank';
import { isOperator } from '../../net/session';
import { usePolling } from '../../state/polling';
import { BackLink } from '../kit/backlink';
import { SkeletonRows, WarningBanner } from '../kit/states';
import { DownloadPanel } from './download';
import { ResultImport } from './import';
import { DecisionDialog, FILES_PATH, ReasonField, StatusBadge } from './parts';
import { TransferList } from './transfers';

const POLL_MS = 15_000;

interface FileProps {
  file: BankFile;
  onChange: (file: BankFile) => void;
}

export function FileView({ id }: { id: string }): VNode {
  const load = async (signal: AbortSignal) => (await getBankFile(id, signal).catch(ignoreNotFound)) ?? null;
  const { data: file, setData: setFile, hasFailed } = usePolling(POLL_MS, load, [id]);
  return (
    <>
      <div>
        <BackLink href={FILES_PATH} label={t('staff.tab.payouts')} />
      </div>
      {hasFailed ? <WarningBanner text={t('ui.loadFailed')} /> : file === undefined && <SkeletonRows />}
      {file === null && <p class="muted">{t('bankFile.notFound')}</p>}
      {file && <FilePanels file={file} onChange={setFile} />}
    </>
  );
}

function FilePanels({ file, onChange }: FileProps): VNode {
  const { summary } = file;
  const canAct = isOperator.value && summary.status !== 'canceled';
  const facts = [
    money(summary.amount, summary.currency),
    tn('bankFile.count', summary.transfers),
    when(summary.created_ms),
  ];
  return (
    <>
      <div data-testid="bank-file" data-status={summary.status}>
        <h2 class="case-title">
          {summary.id} <StatusBadge status={summary.status} />
        </h2>
        <p class="muted">{facts.join(' · ')}</p>
      </div>
      {canAct && <DownloadPanel file={summary} />}
      {canAct && (
        <section class="panel stack">
          <h3>{t('bankFile.results')}</h3>
          <p class="muted">{t('bankFile.results.text')}</p>
          <ResultImport id={summary.id} onChange={onChange} />
          <FileDecisions file={file} onChange={onChange} />
        </section>
      )}
      <TransferList file={file} onChange={onChange} />
    </>
  );
}

function FileDecisions({ file: { summary }, onChange }: FileProps): VNode {
  const [asking, setAsking] = useState<'rest' | 'cancel' | undefined>(undefined);
  const close = (): void => setAsking(undefined);
  return (
    <div class="order-buttons">
      {summary.open > 0 && (
        <button type="button" class="button soft" data-verb="rest-paid" onClick={() => setAsking('rest')}>
          {t('bankFile.rest')}
        </button>
      )}
      {mayBeUnsent(summary) && (
        <button type="button" class="button ghost" data-verb="cancel-file" onClick={() => setAsking('cancel')}>
          {t('bankFile.cancel')}
        </button>
      )}
      {asking === 'rest' && (
        <DecisionDialog
          title={t('bankFile.rest')}
          text={t('bankFile.rest.text', { n: summary.open })}
          onConfirm={() => recordBankResults(summary.id, { rest_paid: true }).then(onChange)}
          onClose={close}
        />
      )}
      {asking === 'cancel' && (
        <DecisionDialog
          title={t('bankFile.cancel')}
          text={t('bankFile.cancel.text')}
          onConfirm={(value) => cancelBankFile(summary.id, value('reason')).then(onChange)}
          onClose={close}
        >
          <ReasonField label={t('bankFile.cancel.reason')} />
          <label class="check">
            <input type="checkbox" name="unsent" required />
            {t('bankFile.unsent', { id: summary.id })}
          </label>
        </DecisionDialog>
      )}
    </div>
  );
}

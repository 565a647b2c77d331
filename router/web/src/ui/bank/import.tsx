/** Imports a bank's result file. Nothing is recorded until the operator has seen what each row would do. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type BankFile, type BankImportReport, changeCount, isAsPreviewed } from '../../core/bank';
import { isKey, money, t, tn } from '../../i18n';
import { importBankResults } from '../../net/bank';
import { useSingleAction } from '../../state/action';
import { type Facts, outdatedRefusal } from '../../state/outdated';
import { FileButton } from '../kit/filebutton';
import { GuardedButton } from '../kit/guarded';
import { toast } from '../kit/toast';
import { BankError, readUpload, StatusBadge, statusName } from './parts';

interface Preview {
  name: string;
  request: { content: string; match_by_account: boolean };
  report: BankImportReport;
}

const factsOf = ({ rows }: BankImportReport): Facts =>
  Object.fromEntries(rows.map(({ row, effect }) => [t('bankFile.row', { row }), statusName(effect)]));

export function ResultImport({ id, onChange }: { id: string; onChange: (file: BankFile) => void }): VNode {
  const [preview, setPreview] = useState<Preview | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  const check = async (name: string, request: Preview['request']): Promise<void> =>
    setPreview({ name, request, report: await importBankResults(id, { ...request, dry_run: true }) });
  const choose = ([file]: File[]): void =>
    run(async () => {
      setPreview(undefined);
      if (file) await check(file.name, { content: await readUpload(file), match_by_account: false });
    });
  const matchByAccount = ({ name, request }: Preview): void =>
    run(() => check(name, { ...request, match_by_account: true }));
  const apply = ({ name, request, report: shown }: Preview): void =>
    run(async () => {
      // After a colleague's result, a row that was previewed as a failure would record a return.
      const report = await importBankResults(id, { ...request, dry_run: true });
      const hasErrors = report.errors.length > 0;
      if (hasErrors || !isAsPreviewed(shown.rows, report.rows)) {
        setPreview({ name, request, report });
        onChange(report.file);
        if (hasErrors) return;
        throw outdatedRefusal(factsOf(shown), factsOf(report));
      }
      onChange((await importBankResults(id, request)).file);
      setPreview(undefined);
      toast(t('ui.saved'));
    });
  const changes = changeCount(preview?.report.rows ?? []);
  return (
    <>
      <div class="order-buttons">
        <FileButton accept=".csv,.tsv,.txt,.xls,.xlsx" testId="result-file" onFiles={choose}>
          {t('bankFile.import')}
        </FileButton>
      </div>
      {preview && (
        <div class="stack" data-testid="import-preview">
          <strong>{preview.name}</strong>
          {preview.report.errors.length > 0 ? (
            <ImportErrors report={preview.report} />
          ) : (
            <ImportRows report={preview.report} />
          )}
          <div class="order-buttons">
            {changes > 0 && (
              <GuardedButton
                meaning={preview}
                class="button"
                data-verb="apply"
                aria-disabled={isBusy}
                onClick={() => apply(preview)}
              >
                {tn('bankFile.apply', changes)}
              </GuardedButton>
            )}
            {preview.report.errors.some(({ code }) => code === 'no_reference') && (
              <button
                type="button"
                class="button soft"
                data-verb="match-by-account"
                onClick={() => matchByAccount(preview)}
              >
                {t('bankFile.matchByAccount')}
              </button>
            )}
            <button type="button" class="button ghost" onClick={() => setPreview(undefined)}>
              {t('ui.close')}
            </button>
          </div>
        </div>
      )}
      <BankError problem={problem} />
    </>
  );
}

function ImportErrors({ report }: { report: BankImportReport }): VNode {
  return (
    <>
      <p class="banner bad" role="alert">
        {t('bankFile.refused')}
      </p>
      <ul class="stack">
        {report.errors.map(({ row, code, message }, index) => {
          const key = `bankFile.error.${code}`;
          return (
            <li key={index} data-error={code} data-row={row}>
              <p>{[row && t('bankFile.row', { row }), isKey(key) && t(key)].filter(Boolean).join(': ')}</p>
              <p class="hint" lang="en">
                {message}
              </p>
            </li>
          );
        })}
      </ul>
    </>
  );
}

function ImportRows({ report: { rows, unresolved, file } }: { report: BankImportReport }): VNode {
  const holders = new Map(file.transfers.map(({ reference, holder }) => [reference, holder]));
  return (
    <>
      <p class="banner" role="status">
        {t('bankFile.preview', { changes: changeCount(rows), open: unresolved.length })}
      </p>
      {rows.some((row) => row.matched_by_account) && <p class="banner warn">{t('bankFile.matched')}</p>}
      <ul>
        {rows.map(({ row, reference, amount, effect, reason }) => (
          <li key={row} class="staff-row" data-effect={effect}>
            <div class="staff-row-text">
              <strong>{holders.get(reference)}</strong>
              <p class="hint">{[t('bankFile.row', { row }), reference, reason].filter(Boolean).join(' · ')}</p>
            </div>
            <span class="money">{money(amount, file.summary.currency)}</span>
            <StatusBadge status={effect} />
          </li>
        ))}
      </ul>
    </>
  );
}

/** Downloads a bank file in the layout and format that the operator's bank takes. */
import type { VNode } from 'preact';
import { type BankFileSummary, mayBeUnsent } from '../../core/bank';
import { t } from '../../i18n';
import { downloadBankFile } from '../../net/bank';
import { useSingleAction } from '../../state/action';
import { Download } from '../icons';
import { saveFile, submitted } from '../kit/forms';
import { BankError } from './parts';

const WON_LAYOUTS = ['korean', 'shinhan', 'english'] as const;
const OTHER_LAYOUTS = ['english'] as const;

export function DownloadPanel({ file }: { file: BankFileSummary }): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const isWon = file.currency === 'KRW';
  const submit = (event: Event): void => {
    const value = submitted(event);
    const extension = value('format') === 'xlsx' ? 'xlsx' : 'csv';
    const query = {
      layout: value('layout'),
      recovery_codes: String(value('recovery_codes') !== ''),
      ...(extension === 'csv' && { encoding: value('format') }),
    };
    run(async () => saveFile(`${file.id}.${extension}`, await downloadBankFile(file.id, extension, query)));
  };
  return (
    <form data-transient class="panel stack" onSubmit={submit}>
      <h3>{t('bankFile.send')}</h3>
      {mayBeUnsent(file) ? (
        <p class="muted">{t('bankFile.send.text')}</p>
      ) : (
        <p class="banner warn">{t('bankFile.sent')}</p>
      )}
      <div class="bank-formats">
        <label class="field">
          {t('bankFile.layout')}
          <select name="layout">
            {(isWon ? WON_LAYOUTS : OTHER_LAYOUTS).map((layout) => (
              <option key={layout} value={layout}>
                {t(`bankFile.layout.${layout}`)}
              </option>
            ))}
          </select>
        </label>
        <label class="field">
          {t('bankFile.format')}
          <select name="format">
            <option value="utf-8">CSV (UTF-8)</option>
            {isWon && <option value="cp949">CSV (CP949)</option>}
            <option value="xlsx">Excel (XLSX)</option>
          </select>
        </label>
      </div>
      <label class="check">
        <input type="checkbox" name="recovery_codes" defaultChecked />
        {t('bankFile.codes')}
      </label>
      <p class="hint">{t('bankFile.codes.hint')}</p>
      <BankError problem={problem} />
      <div class="order-buttons">
        <button type="submit" class="button" data-verb="download" aria-disabled={isBusy}>
          <Download />
          {t('bankFile.download')}
        </button>
      </div>
    </form>
  );
}

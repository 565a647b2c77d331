/** The buttons that download a table as an Excel workbook or as CSV. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import type { SheetFormat } from '../../net/books';
import { useSingleAction } from '../../state/action';
import { Download } from '../icons';
import { saveFile } from './forms';
import { ErrorLine } from './states';

interface SheetDownloadsProps {
  fileName: string;
  exportSheet: (format: SheetFormat) => Promise<Blob>;
}

export function SheetDownloads({ fileName, exportSheet }: SheetDownloadsProps): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const download = (format: SheetFormat) =>
    run(async () => saveFile(`${fileName}.${format}`, await exportSheet(format)));
  return (
    <>
      <div class="row">
        <button
          type="button"
          class="button soft small"
          data-testid="export-xlsx"
          aria-disabled={isBusy}
          onClick={() => download('xlsx')}
        >
          <Download />
          {t('sales.export')}
        </button>
        <button
          type="button"
          class="button ghost small"
          data-testid="export-csv"
          aria-label={t('sales.exportCsv')}
          aria-disabled={isBusy}
          onClick={() => download('csv')}
        >
          CSV
        </button>
      </div>
      <ErrorLine problem={problem} />
    </>
  );
}

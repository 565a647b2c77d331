/** Explains why a spreadsheet could not be read. It has its own strings, because several areas import tables. */
import { FILE_MEGABYTES_MAX, ROWS_MAX, TableError, type TableErrorCode } from '../../core/table/sheet';
import { fill, type Lang, lang, locale, t } from '../../i18n';

const TEXTS: Record<Lang, Record<TableErrorCode, string>> = {
  en: {
    too_large: 'This file is too large. The limit is {megabytes} MB.',
    too_many_rows: 'This file has too many rows or columns. Split it into files of up to {rows} rows.',
    empty: 'This file is empty.',
    old_excel: 'This workbook is an old .xls file or has a password. Save it as .xlsx or CSV, without a password.',
    not_a_table: 'This file isn’t CSV or XLSX. Open it in your spreadsheet app, and save it as one of those.',
    damaged: 'This workbook is damaged. Open it in your spreadsheet app and save it again.',
    open_quote: 'Row {row} has a stray quotation mark ("). Remove it, or save the file again from a spreadsheet app.',
  },
  ko: {
    too_large: '파일이 너무 커요. 최대 {megabytes}MB까지 불러올 수 있어요.',
    too_many_rows: '행이나 열이 너무 많아요. {rows}행 이하로 나눠 주세요.',
    empty: '파일이 비어 있어요.',
    old_excel: '예전 형식(.xls)이거나 암호가 걸린 파일이에요. 암호 없이 .xlsx나 CSV로 저장해 주세요.',
    not_a_table: 'CSV나 XLSX 파일이 아니에요. 스프레드시트 앱에서 열어 두 형식 중 하나로 저장해 주세요.',
    damaged: '손상된 파일이에요. 스프레드시트 앱에서 열어 다시 저장해 주세요.',
    open_quote: '{row}행에 짝이 맞지 않는 따옴표(")가 있어요. 지우거나 스프레드시트 앱에서 다시 저장해 주세요.',
  },
};

/** Any other error means that the parser's code could not be downloaded. */
export function tableErrorText(caught: unknown): string {
  if (!(caught instanceof TableError)) return t('reason.unavailable');
  const values = { megabytes: FILE_MEGABYTES_MAX, rows: ROWS_MAX.toLocaleString(locale.value), row: caught.row ?? 0 };
  return fill(TEXTS[lang.value][caught.code], values);
}

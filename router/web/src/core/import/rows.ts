/** Turns a sheet, or a selection of photos, into one row of text per lot. */
import { findHeader, type Header } from '../table/header';
import { isBlank, type Sheet } from '../table/sheet';

const ALIASES = {
  title: [
    'title',
    'lot title',
    'item title',
    'product title',
    'item name',
    'product name',
    'lot name',
    'name',
    'item',
    'product',
    '상품명',
    '제목',
    '품명',
    '제품명',
    '물품명',
    '작품명',
    '상품',
    '품목',
    '이름',
  ],
  start: [
    'starting bid',
    'start price',
    'starting price',
    'start bid',
    'opening bid',
    'minimum bid',
    'start',
    'price',
    '시작가',
    '시작 가격',
    '시작 금액',
    '경매 시작가',
    '가격',
    '금액',
    '판매가',
  ],
  description: ['description', 'item description', 'details', '설명', '상품 설명', '상세 설명', '내용'],
  quantity: ['quantity', 'qty', 'count', '수량', '개수'],
  step: ['bid increment', 'increment', 'step', '입찰 단위', '호가 단위', '호가'],
  reserve: ['reserve price', 'reserve', '최저 낙찰가', '내정가'],
  buyNow: ['buy now price', 'buy now', 'buy it now', 'buy it now price', '즉시 구매가', '즉시 구매', '즉구가'],
  duration: ['duration', 'seconds', '경매 시간', '진행 시간'],
  currency: ['currency', '통화'],
  photos: ['photos', 'photo', 'images', 'image', 'file name', '사진', '이미지', '파일명'],
} as const;

export type Column = keyof typeof ALIASES;
export const COLUMNS = Object.keys(ALIASES) as Column[];
/** A column that the source lacks is absent. A blank cell is an empty string. */
export type Cells = Partial<Record<Column, string>>;

export interface LotRow {
  /** The row's number in the sheet, or the photo's in the selection. */
  line: number;
  cells: Cells;
  /** An unquoted separator, as in 12,000, has pushed cells into the wrong columns. */
  isShifted: boolean;
}

const TOTAL = /^(?:(?:grand |sub)?totals?|sum|합\s*계|총\s*계|소\s*계|총합)\s*:?$/i;

/** The sheet's header. Without one, `row` is -1 and the seller has to choose the columns. */
export const headerOf = ({ rows }: Sheet): Header<Column> => findHeader(rows, ALIASES) ?? { row: -1, columns: {} };

/** The index of the first sheet that names the most columns, because a workbook may start with instructions. */
export function likeliestSheet(sheets: readonly Sheet[]): number {
  const counts = sheets.map((sheet) => Object.keys(headerOf(sheet).columns).length);
  return counts.indexOf(Math.max(...counts));
}

function isShifted(row: readonly string[], width: number): boolean {
  if (row.length <= width) return false;
  const continuesNumber = (cell: string, index: number): boolean =>
    /^\d{2,3}(?:\.\d+)?\D?$/.test(cell) && /^\D?\d{1,3}$/.test(row[index - 1] ?? '');
  return !isBlank(row.slice(width)) || row.some(continuesNumber);
}

/** The rows below the header, without blank rows, totals and repeats of the header. */
export function rowsOf({ rows }: Sheet, header: Header<Column>): LotRow[] {
  const names = rows[header.row];
  return rows.flatMap((row, index): LotRow[] => {
    const cells: Cells = {};
    for (const column of COLUMNS) {
      const at = header.columns[column];
      if (at !== undefined) cells[column] = row[at] ?? '';
    }
    const isTotal = TOTAL.test(cells.title || (row.find((cell) => cell !== '') ?? ''));
    const isHeader = index <= header.row || (names?.every((name, at) => name === (row[at] ?? '')) ?? false);
    if (isHeader || isTotal || isBlank(row)) return [];
    return [{ line: index + 1, cells, isShifted: isShifted(row, names?.length ?? Infinity) }];
  });
}

/** The remark in brackets in each column's name, such as the unit in "시작가(만원)". */
export function remarksOf({ rows }: Sheet, header: Header<Column>): Cells {
  const remarks: Cells = {};
  for (const column of COLUMNS) {
    const name = rows[header.row]?.[header.columns[column] ?? -1] ?? '';
    const remark = /[([](.*?)[)\]]/.exec(name.normalize('NFKC'))?.[1];
    if (remark) remarks[column] = remark.trim();
  }
  return remarks;
}

const stem = (fileName: string): string => fileName.normalize('NFC').replace(/\.[a-z\d]{2,5}$/i, '');
const titleOf = (fileName: string): string => stem(fileName).replaceAll('_', ' ').trim();
const photoKey = (path: string): string => titleOf(path.trim().split(/[\\/]/).at(-1) ?? '').toLowerCase();

/** One lot per photo, titled after its file. */
export const rowsOfPhotos = (photos: readonly { name: string }[]): LotRow[] =>
  photos.map(({ name }, index) => ({ line: index + 1, cells: { title: titleOf(name) }, isShifted: false }));

/** A function that finds the photos that a row names or, if it names none, the one that is called like its title. */
export function photoMatcher<F extends { name: string }>(photos: readonly F[]): (cells: Cells) => F[] {
  const byKey = new Map(photos.map((photo) => [photoKey(photo.name), photo]));
  return ({ photos: named, title = '' }) => {
    const keys = named ? named.split(/[,;|\n]/).map(photoKey) : [title.toLowerCase()];
    return [...new Set(keys)].flatMap((key) => byKey.get(key) ?? []);
  };
}

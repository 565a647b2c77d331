/** Opens and closes the room's sheets. They live in the URL, so Back closes one and a link can open one. */
import { type SheetName, withoutTopSheet, withSheet } from '../core/sheets';
import { askBeforeLeaving, query, setQuery } from './navigation';

/** On these screens the panel is a column of the room, not a sheet. */
export const WIDE_ROOM = '(min-width: 1100px) and (min-height: 560px)';

/** `history.back()` is asynchronous, and a second call meanwhile would leave the room. */
let isGoingBack = false;
addEventListener('popstate', () => (isGoingBack = false));

export const sheetValue = (name: SheetName): string | null => new URLSearchParams(query.value).get(name);

/** A checkout may hold an address that the user has typed. Back has its own guard. */
function showSheets(search: string, pushed?: object): void {
  const show = () => setQuery(search, pushed);
  if (sheetValue('checkout') === new URLSearchParams(search).get('checkout')) show();
  else askBeforeLeaving(show);
}

export function openSheet(name: SheetName, value: string): void {
  const { search, addsLayer } = withSheet(location.search, name, value);
  const isColumn = name === 'panel' && matchMedia(WIDE_ROOM).matches;
  showSheets(search, addsLayer && !isColumn ? { isSheet: true } : undefined);
}

/** Closes the topmost sheet. One that a link opened has no history entry of its own. */
export function closeSheet(): void {
  if (isGoingBack) return;
  isGoingBack = (history.state as { isSheet?: boolean } | null)?.isSheet === true;
  if (isGoingBack) history.back();
  else showSheets(withoutTopSheet(location.search));
}

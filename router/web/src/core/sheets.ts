/**
 * The room's open sheets, as query parameters. There are two layers: a panel, and above it either a queued lot or a
 * checkout.
 */
export type SheetName = 'panel' | 'lot' | 'checkout';

/** Topmost first. */
const SHEETS: SheetName[] = ['checkout', 'lot', 'panel'];

const openIn = (params: URLSearchParams): SheetName[] => SHEETS.filter((name) => params.has(name));

/** The query string with a sheet open, and whether that adds a layer instead of replacing one. */
export function withSheet(search: string, name: SheetName, value: string): { search: string; addsLayer: boolean } {
  const params = new URLSearchParams(search);
  const layers = openIn(params).length;
  params.delete('checkout');
  params.delete('lot');
  params.set(name, value);
  return { search: params.toString(), addsLayer: openIn(params).length > layers };
}

export function withoutTopSheet(search: string): string {
  const params = new URLSearchParams(search);
  const [top] = openIn(params);
  if (top) params.delete(top);
  return params.toString();
}

/** Where to return after a provider's page: this page, with the queued lot, the tab or the offer that is open. */
export function pathWithLot(path: string, search: string): string {
  const kept = new URLSearchParams();
  new URLSearchParams(search).forEach((value, name) => ['lot', 'tab', 'offer'].includes(name) && kept.set(name, value));
  return `${path}?${kept}`.replace(/\?$/, '');
}

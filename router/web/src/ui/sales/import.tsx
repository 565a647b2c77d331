/** Imports tracking numbers from a spreadsheet: a preview with errors by row, and then one request for each parcel. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { ParcelDetails } from '../../core/parcels';
import { readTable, TABLE_ACCEPT } from '../../core/table/read';
import {
  planTracking,
  type TrackingFailure,
  type TrackingMatch,
  type TrackingRow,
  trackingRows,
} from '../../core/tracking';
import type { Problem } from '../../core/types';
import { reason, t, tn } from '../../i18n';
import { problemOf, Refused } from '../../net/api';
import { loadParcels, shipParcel } from '../../net/parcels';
import { List } from '../icons';
import { Sheet } from '../kit/dialog';
import { FileButton } from '../kit/filebutton';
import { GuardedButton } from '../kit/guarded';
import { partyName } from '../kit/names';
import { tableErrorText } from '../kit/tableerror';
import { CarrierField, lastCarrier, rememberCarrier, shipErrorText } from './shipform';

/** Two requests a parcel then stay below the server's default limit of 50 a second. */
const PARCEL_INTERVAL_MS = 60;
/** Rows of each list that the preview shows. */
const PREVIEW_ROWS = 200;

interface LoadedFile {
  rows: TrackingRow[];
  parcels: ParcelDetails[];
}
/** By reference: `null` once the parcel is saved, or why it was not. */
type Outcomes = Record<string, Problem | null>;

/** Returns the text of the error if the file cannot be used. */
async function loadFile(file: File): Promise<LoadedFile | string> {
  try {
    const sheets = (await readTable(file)).map(({ rows }) => trackingRows(rows));
    const rows = sheets.find((sheet) => sheet?.length);
    if (!rows) return t(sheets.some(Boolean) ? 'tracking.noRows' : 'tracking.noColumn');
    return { rows, parcels: (await loadParcels({}, Infinity)).parcels };
  } catch (caught) {
    return caught instanceof Refused ? reason(caught.problem.code, caught.problem) : tableErrorText(caught);
  }
}

export function TrackingImport({ onShipped, onClose }: { onShipped: () => void; onClose: () => void }): VNode {
  const [loaded, setLoaded] = useState<LoadedFile | string | undefined>(undefined);
  const [isLoading, setLoading] = useState(false);
  const latest = useRef<File | undefined>(undefined);
  const choose = async ([file]: File[]) => {
    if (!file) return;
    latest.current = file;
    setLoaded(undefined);
    setLoading(true);
    const result = await loadFile(file);
    if (latest.current !== file) return;
    setLoaded(result);
    setLoading(false);
  };
  return (
    <Sheet title={t('tracking.title')} class="tracking-import" testId="tracking-import" onClose={onClose}>
      <p class="muted">{t('tracking.help')}</p>
      <div class="lever-row">
        <FileButton accept={TABLE_ACCEPT} testId="tracking-file" onFiles={(files) => void choose(files)}>
          <List />
          {t('tracking.file')}
        </FileButton>
        <p class="hint">{latest.current?.name}</p>
      </div>
      {isLoading && (
        <p role="status">
          <span class="spinner" aria-hidden="true" />
          {t('ui.loading')}
        </p>
      )}
      {typeof loaded === 'string' && (
        <p class="banner bad" role="alert">
          {loaded}
        </p>
      )}
      {typeof loaded === 'object' && <Preview {...loaded} onShipped={onShipped} />}
    </Sheet>
  );
}

/** Saves one parcel at a time until it is unmounted. It stops when the server is unreachable. */
function useShipAll(onDone: () => void): [Outcomes, boolean, (matches: TrackingMatch[]) => Promise<void>] {
  const [outcomes, setOutcomes] = useState<Outcomes>({});
  const [isBusy, setBusy] = useState(false);
  const isMounted = useRef(true);
  useEffect(() => () => void (isMounted.current = false), []);
  const shipAll = async (matches: TrackingMatch[]) => {
    setBusy(true);
    for (const match of matches) {
      const pause = new Promise((resolve) => setTimeout(resolve, PARCEL_INTERVAL_MS));
      const problem = await shipParcel(match.parcel, match).then(() => null, problemOf);
      setOutcomes((before) => ({ ...before, [match.parcel.reference]: problem }));
      await pause;
      if (!isMounted.current || (problem && (problem.status === 0 || problem.status >= 500))) break;
    }
    setBusy(false);
    onDone();
  };
  return [outcomes, isBusy, shipAll];
}

function Preview({ rows, parcels, onShipped }: LoadedFile & { onShipped: () => void }): VNode {
  const [carrier, setCarrier] = useState(lastCarrier.peek());
  const { matches, failures } = useMemo(() => planTracking(rows, parcels, carrier), [rows, parcels, carrier]);
  const [outcomes, isBusy, shipAll] = useShipAll(onShipped);
  const changes = matches.filter(({ change }) => change !== 'none');
  const pending = changes.filter(({ parcel }) => outcomes[parcel.reference] !== null);
  const refused = pending.filter(({ parcel }) => outcomes[parcel.reference]);
  const saved = changes.length - pending.length;
  const start = () => {
    if (isBusy || !pending[0]) return;
    rememberCarrier(pending[0].carrier);
    void shipAll(pending);
  };
  const counts = [
    saved > 0 && tn('tracking.saved', saved),
    pending.length > refused.length && tn('tracking.ready', pending.length - refused.length),
    matches.length > changes.length && tn('tracking.unchanged', matches.length - changes.length),
    failures.length + refused.length > 0 && tn('tracking.errors', failures.length + refused.length),
  ];
  const listed = [...refused, ...matches.filter((match) => !refused.includes(match))];
  return (
    <>
      {rows.some((row) => !row.carrier) && saved === 0 && !isBusy && (
        <CarrierField
          label={t('tracking.carrier')}
          country={parcels.find(({ address }) => address)?.address?.country}
          value={carrier}
          onChange={setCarrier}
        />
      )}
      <p class="banner" role="status" data-testid="tracking-counts">
        {counts.filter(Boolean).join(' · ')}
      </p>
      {changes.length > 0 && (
        <GuardedButton
          meaning={changes.length}
          class="button big"
          data-action="import-tracking"
          aria-disabled={isBusy || pending.length === 0}
          onClick={start}
        >
          {pending.length > 0 ? tn('tracking.save', pending.length) : t('ui.saved')}
        </GuardedButton>
      )}
      <ul class="tracking-rows">
        {failures.slice(0, PREVIEW_ROWS).map((failure) => (
          <FailureRow key={failure.row} failure={failure} />
        ))}
        {listed.slice(0, PREVIEW_ROWS).map((match) => (
          <MatchRow key={match.row} match={match} outcome={outcomes[match.parcel.reference]} />
        ))}
      </ul>
      {Math.max(failures.length, listed.length) > PREVIEW_ROWS && <p class="hint">{t('tracking.partial')}</p>}
    </>
  );
}

function FailureRow({ failure: { row, reference, error } }: { failure: TrackingFailure }): VNode {
  return (
    <li data-row={row} data-error={error}>
      <p class="hint digits">{[t('tracking.row', { row }), reference].filter(Boolean).join(' · ')}</p>
      <p class="field-error">{t(`tracking.error.${error}`)}</p>
    </li>
  );
}

function MatchRow({ match, outcome }: { match: TrackingMatch; outcome: Problem | null | undefined }): VNode {
  const { row, parcel, carrier, trackingNumber, change } = match;
  const tone = outcome === null ? 'good' : { ship: 'accent', correct: 'warn', none: '' }[change];
  return (
    <li data-row={row} data-change={change}>
      <p class="hint digits">
        {t('tracking.row', { row })} · {parcel.reference}
      </p>
      <p>
        <strong>{parcel.address?.name ?? partyName(parcel.buyer.id, parcel.buyer.name)}</strong>{' '}
        <span class="digits">
          {carrier} {trackingNumber}
        </span>{' '}
        <span class={`badge ${tone}`}>{t(outcome === null ? 'ui.saved' : `tracking.change.${change}`)}</span>
      </p>
      {outcome && <p class="field-error">{shipErrorText(outcome)}</p>}
    </li>
  );
}

/** The screen on which a seller prepares a show, before any camera: cover, lots, shipping, payment and moderators. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { href } from '../../core/routes';
import type { Show } from '../../core/show';
import { readTable, type Sheet, TABLE_ACCEPT } from '../../core/table/read';
import { t, tn, when, withStrings } from '../../i18n';
import { listOwnShows } from '../../net/studio';
import Missing from '../../pages/missing';
import { categoryName, useCategories } from '../../state/catalog';
import { useTitle } from '../../state/chrome';
import { adoptCurrency, defaultCurrency } from '../../state/currency';
import { usePolling } from '../../state/polling';
import { navigate } from '../../state/navigation';
import { ShowRoom } from '../../state/show';
import { uploads } from '../../state/uploads';
import { Camera, Download, Edit, List, Photo, Plus } from '../icons';
import { BackLink } from '../kit/backlink';
import { saveFile } from '../kit/forms';
import { lazy } from '../kit/lazy';
import { ShareButton } from '../kit/share';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { tableErrorText } from '../kit/tableerror';
import { SetupChecklist } from '../payments/checklist';
import { AddLotDialog } from '../studio/addlot';
import { ShowEditor } from '../studio/showeditor';
import { MediaEditor } from '../studio/media';
import { LotQueue } from '../studio/queue';
import { RehearsalNote, RehearseButton } from '../studio/rehearsal';
import { FileButton, PHOTO_ACCEPT } from '../kit/filebutton';
import { Moderators } from './moderators';
import { UndoImport } from './undo';

const PhotoImport = lazy(async () => (await withStrings(import('./import'), 'importer')).PhotoImport);
const SheetImport = lazy(async () => (await withStrings(import('./import'), 'importer')).SheetImport);

const SHOWS_POLL_MS = 300_000;

interface ShowProps {
  room: ShowRoom;
  show: Show;
}

export function PrepareShow({ id }: { id: string }): VNode {
  const room = useMemo(() => new ShowRoom(id, 'seller'), [id]);
  useEffect(() => () => room.end(), [room]);
  const show = room.show.value;
  const isOver = show?.phase === 'ended';
  useEffect(() => {
    if (isOver) navigate(href({ page: 'studioShow', id }), { replace: true });
  }, [id, isOver]);
  if (!show || isOver) return room.missing.value ? <Missing /> : <SkeletonRows />;
  if (room.me.value?.id !== show.seller) return <WarningBanner text={t('studio.notYours')} />;
  return <Preparation room={room} show={show} />;
}

function Preparation({ room, show }: ShowProps): VNode {
  useTitle(show.title);
  useEffect(() => document.querySelector<HTMLElement>('main h1')?.focus({ preventScroll: true }), []);
  const { data: shows } = usePolling(SHOWS_POLL_MS, listOwnShows, []);
  useEffect(() => adoptCurrency(shows ?? []), [shows]);
  const currencies = show.lots.length > 0 ? show.lots.map(({ currency }) => currency) : [defaultCurrency()];
  return (
    <div class="prepare" data-testid="prepare" data-lots={show.lots.length}>
      <Heading room={room} show={show} />
      {/* In one column, the checklist would be out of sight below a long queue. */}
      <div class="stack prepare-setup">
        <section class="panel stack" aria-labelledby="cover-title" data-testid="show-cover">
          <div>
            <h2 id="cover-title">{t('goods.cover')}</h2>
            <p class="muted small">{t('prepare.coverText')}</p>
          </div>
          <MediaEditor owner={show.id} />
        </section>
        <SetupChecklist currencies={currencies} doneTitle={t('prepare.setup')} />
      </div>
      <Lots room={room} show={show} />
      <section class="panel stack prepare-moderators" aria-labelledby="moderators-title">
        <h2 id="moderators-title">{t('moderators.title')}</h2>
        <Moderators room={room} previous={shows?.find((other) => other.created_at_ms < show.created_at_ms)?.id} />
      </section>
    </div>
  );
}

function Heading({ room, show }: ShowProps): VNode {
  const [isEditing, setIsEditing] = useState(false);
  const category = useCategories().find(({ id }) => id === show.category);
  const startAtMs = show.start_at_ms;
  const start = startAtMs == null ? t('prepare.unscheduled') : t('room.startsAt', { when: when(startAtMs) });
  return (
    <div class="prepare-head">
      <div>
        <BackLink href="/studio" label={t('studio.title')} />
        <h1 tabIndex={-1}>{show.title}</h1>
        <p class="muted">{[category && categoryName(category), start].filter(Boolean).join(' · ')}</p>
        <RehearsalNote show={show} />
      </div>
      <div class="lever-row">
        <ShareButton title={show.title} path={href({ page: 'show', id: show.id })} />
        <button type="button" class="button soft" data-testid="edit-show" onClick={() => setIsEditing(true)}>
          <Edit />
          {t('studio.show.edit')}
        </button>
        {!show.rehearsal && <RehearseButton show={show} />}
        <a class="button" href={href({ page: 'studioShow', id: show.id })} data-testid="open-studio">
          <Camera />
          {t('prepare.openStudio')}
        </a>
      </div>
      {isEditing && (
        <ShowEditor show={show} onSaved={(saved) => room.changed(saved)} onClose={() => setIsEditing(false)} />
      )}
    </div>
  );
}

/** The byte order mark makes Excel read the file as UTF-8. */
const saveTemplate = (): void =>
  saveFile('lots.csv', new Blob([`\ufeff${t('import.template')}\n`], { type: 'text/csv' }));

function Lots({ room, show }: ShowProps): VNode {
  const [open, setOpen] = useState<'form' | { sheets: Sheet[] } | { photos: File[] } | undefined>(undefined);
  const [error, setError] = useState<string | undefined>(undefined);
  const read = ([file]: File[]): void => {
    setError(undefined);
    if (file)
      readTable(file, 'displayed').then(
        (sheets) => setOpen({ sheets }),
        (caught) => setError(tableErrorText(caught)),
      );
  };
  const dialog = { room, show, onClose: () => setOpen(undefined) };
  const uploading = uploads.value.filter(({ problem }) => !problem).length;
  return (
    <section class="panel stack prepare-lots" aria-labelledby="lots-title">
      <div class="panel-head">
        <h2 id="lots-title">
          {t('show.lots')} <span class="faint digits">{show.lots.length}</span>
        </h2>
        <button type="button" class="link" onClick={saveTemplate}>
          <Download />
          {t('prepare.template')}
        </button>
      </div>
      <div class="prepare-add">
        <button type="button" class="button soft" data-testid="add-lot" onClick={() => setOpen('form')}>
          <Plus />
          {t('studio.addLot')}
        </button>
        <FileButton accept={TABLE_ACCEPT} testId="import-file" onFiles={read}>
          <List />
          {t('prepare.importFile')}
        </FileButton>
        <FileButton accept={PHOTO_ACCEPT} multiple testId="lot-photos" onFiles={(photos) => setOpen({ photos })}>
          <Photo />
          {t('prepare.fromPhotos')}
        </FileButton>
      </div>
      <ErrorLine text={error} />
      {typeof open !== 'object' && <UndoImport room={room} show={show} />}
      {uploading > 0 && <p class="banner">{tn('prepare.uploading', uploading)}</p>}
      <LotQueue room={room} show={show} />
      {open === 'form' && <AddLotDialog {...dialog} />}
      {typeof open === 'object' && 'sheets' in open && <SheetImport {...dialog} {...open} />}
      {typeof open === 'object' && 'photos' in open && <PhotoImport {...dialog} {...open} />}
    </section>
  );
}

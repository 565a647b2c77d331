/** Grids of an item's photos and videos: files picked in a form, and those on the server. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { moveTo } from '../../core/studio';
import type { Problem } from '../../core/types';
import { isKey, reason, t } from '../../i18n';
import { arrangeMedia, deleteMedia, getGallery } from '../../net/listings';
import { isOutdatedWrite } from '../../net/precondition';
import { useAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { removeUpload, startUploads, uploads } from '../../state/uploads';
import { Back, Close, Forward, Photo, Play, Warning } from '../icons';
import { confirmAction } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { Picture } from '../picture';
import { addToShared, listReadyMedia, SharedTiles } from './sharedmedia';

const POLL_MS = 1_000;
const ORIGINAL_POLL_MS = 5_000;
const ACCEPTED =
  'image/jpeg,image/png,image/gif,image/webp,image/avif,image/heic,image/heif,.heic,.heif,.hif,video/mp4,video/quicktime,video/webm,.mkv';

function rejection(cause: string): string {
  const key = `goods.why.${cause}`;
  return t(isKey(key) ? key : 'goods.why.damaged');
}

function uploadError(problem: Problem): string {
  if (problem.code === 'unsupported') return rejection('kind');
  return problem.code === 'too_large' ? rejection('too_large') : reason(problem.code, problem);
}

interface TileProps {
  name: string;
  onRemove: () => void;
  /** Absent while the file cannot be reordered. */
  order?: { index: number; count: number; move: (by: number) => void };
  children: ComponentChildren;
}

function Tile({ name, onRemove, order, children }: TileProps): VNode {
  return (
    <>
      <div class="tile">
        {children}
        {order?.index === 0 && <span class="badge dark">{t('goods.cover')}</span>}
        <GuardedButton
          meaning={order?.index}
          class="icon-button glass tile-remove"
          aria-label={t('goods.drop', { name })}
          onClick={onRemove}
        >
          <Close />
        </GuardedButton>
        {order && order.index > 0 && (
          <button
            type="button"
            class="icon-button glass tile-earlier"
            aria-label={t('goods.up', { name })}
            onClick={() => order.move(-1)}
          >
            <Back />
          </button>
        )}
        {order && order.index > 0 && order.index < order.count - 1 && (
          <button
            type="button"
            class="icon-button glass tile-later"
            aria-label={t('goods.down', { name })}
            onClick={() => order.move(1)}
          >
            <Forward />
          </button>
        )}
      </div>
      <p class="name hint truncate">{name}</p>
    </>
  );
}

function AddTile({ onFiles }: { onFiles: (files: File[]) => void }): VNode {
  return (
    <li>
      <label class="tile tile-add">
        <Photo />
        {t('goods.add')}
        <input
          type="file"
          multiple
          accept={ACCEPTED}
          data-testid="add-goods"
          onChange={(event) => {
            onFiles([...(event.currentTarget.files ?? [])]);
            event.currentTarget.value = '';
          }}
        />
      </label>
    </li>
  );
}

export function FilePreview({ file }: { file: File }): VNode {
  const url = useMemo(() => URL.createObjectURL(file), [file]);
  useEffect(() => () => URL.revokeObjectURL(url), [url]);
  // Most browsers cannot decode HEIC, although the server can.
  const [failedUrl, setFailedUrl] = useState('');
  if (file.type.startsWith('video/')) return <Play />;
  return failedUrl === url ? <Photo /> : <img src={url} alt="" loading="lazy" onError={() => setFailedUrl(url)} />;
}

interface MediaPickerProps {
  files: readonly File[];
  onChange: (files: File[]) => void;
  /** The lot whose photos the listing gets, as long as it has no `files`. */
  original?: string | undefined;
}

/** Collects files for a listing that does not exist yet. */
export function MediaPicker({ files, onChange, original }: MediaPickerProps): VNode {
  const source = files.length === 0 ? original : undefined;
  const load = source === undefined ? undefined : (signal: AbortSignal) => listReadyMedia(source, signal);
  const { data: shared = [] } = usePolling(ORIGINAL_POLL_MS, load, [source]);
  const action = useAction();
  const add = (added: File[]) =>
    source
      ? action.run(async () => addToShared(await listReadyMedia(source), added, onChange))
      : onChange([...files, ...added]);
  return (
    <div class="field" data-testid="picked">
      <ul class="tiles">
        <SharedTiles shared={shared} />
        {files.map((file, index) => (
          <li key={index}>
            <Tile
              name={file.name}
              onRemove={() => onChange(files.filter((one) => one !== file))}
              order={{ index, count: files.length, move: (by) => onChange(moveTo(files, file, index + by)) }}
            >
              <FilePreview file={file} />
            </Tile>
          </li>
        ))}
        <AddTile onFiles={add} />
      </ul>
      <ErrorLine problem={action.problem} />
      <p class="hint">{t(shared.length > 0 ? 'goods.shared' : 'goods.hint')}</p>
    </div>
  );
}

interface MediaEditorProps {
  owner: string;
  canAdd?: boolean;
  /** Resolves to whether to add files, which discards a lot's pre-bids. */
  confirmAdding?: (() => Promise<boolean>) | undefined;
}

/** Edits the media of an auction or show. Changes apply immediately. Lost media can be replaced even without `canAdd`. */
export function MediaEditor({ owner, canAdd = true, confirmAdding }: MediaEditorProps): VNode {
  const { data: gallery, setData, reload } = usePolling(POLL_MS, (signal) => getGallery(owner, signal), [owner]);
  const action = useAction();
  const items = gallery?.items ?? [];
  const pending = uploads.value.filter((one) => one.owner === owner);
  const isUploading = pending.some(({ problem }) => !problem);
  const shared = isUploading ? [] : (gallery?.original_items ?? []);
  const move = (item: string, index: number) =>
    action.run(async () => {
      const ids = items.map(({ id }) => id);
      await arrangeMedia(owner, moveTo(ids, item, index), gallery?.etag).then(setData, (caught: unknown) => {
        if (isOutdatedWrite(caught)) reload();
        throw caught;
      });
    });
  const remove = ({ id, name, shown }: (typeof items)[number]) => {
    const proceed = () => action.run(() => deleteMedia(owner, id).then(setData));
    if (!shown) return proceed();
    confirmAction(
      { title: t('goods.dropTitle', { name }), text: t('goods.dropText'), yes: t('studio.delete') },
      proceed,
    );
  };
  const add = (files: File[]) =>
    action.run(async () => {
      if (confirmAdding && !(await confirmAdding())) return;
      const kept = gallery ? shared : ((await getGallery(owner)).original_items ?? []);
      await addToShared(kept, files, (all) => void startUploads(owner, all));
    });
  const errors = [
    ...items.flatMap(({ name, work, why }) =>
      work === 'refused'
        ? [`${name}: ${rejection(why ?? '')}`]
        : work === 'given_up'
          ? [`${name}: ${t('goods.givenUp')}`]
          : [],
    ),
    ...pending.flatMap(({ file, problem }) => (problem ? [`${file.name}: ${uploadError(problem)}`] : [])),
    ...(action.error ? [action.problem?.status === 412 ? t('studio.orderChanged') : action.error] : []),
  ];
  return (
    <div class="field" data-testid="goods" data-ready={items.filter(({ work }) => work === 'ready').length}>
      <ul class="tiles">
        <SharedTiles shared={shared} />
        {items.map((item, index) => (
          <li key={item.id} data-good={item.id} data-work={item.work}>
            <Tile
              name={item.name}
              onRemove={() => remove(item)}
              order={{ index, count: items.length, move: (by) => move(item.id, index + by) }}
            >
              {item.shown && <Picture good={item} sizes="120px" label="" />}
              {(item.work === 'working' || item.work === 'waiting') && (
                <progress value={item.done_ppm} max={1_000_000} aria-label={t('goods.working')} />
              )}
              {(item.work === 'refused' || item.work === 'given_up') && <Warning />}
            </Tile>
          </li>
        ))}
        {pending.map((one) => (
          <li key={one.id} data-sending={one.problem ? 'refused' : 'on'}>
            <Tile name={one.file.name} onRemove={() => removeUpload(one)}>
              {one.problem ? (
                <Warning />
              ) : (
                <progress value={one.sentBytes} max={one.file.size} aria-label={t('goods.sending')} />
              )}
            </Tile>
          </li>
        ))}
        {(canAdd || items.some(({ why }) => why === 'lost')) && <AddTile onFiles={add} />}
      </ul>
      {errors.map((error) => (
        <ErrorLine key={error} text={error} />
      ))}
      {canAdd && <p class="hint">{t(shared.length > 0 ? 'goods.shared' : 'goods.hint')}</p>}
      {!canAdd && items.length + shared.length === 0 && <p class="hint">{t('goods.none')}</p>}
    </div>
  );
}

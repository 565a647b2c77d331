/** The photos that a copied lot has from its original. A lot with any media of its own shows only those. */
import type { VNode } from 'preact';
import type { Good as ItemMedia } from '../../core/types';
import { t } from '../../i18n';
import { getGallery } from '../../net/listings';
import { confirmAction } from '../kit/dialog';
import { largest, Picture } from '../picture';

/** What shoppers see of a lot: its own media, or else its original's. */
export async function listReadyMedia(lot: string, signal?: AbortSignal): Promise<ItemMedia[]> {
  const gallery = await getGallery(lot, signal);
  return (gallery.original_items ?? gallery.items).filter(({ shown }) => shown);
}

async function download(photo: ItemMedia): Promise<File> {
  const response = await fetch(largest(photo) ?? '');
  if (!response.ok) throw new Error(`Downloading a photo failed with ${response.status}`);
  return new File([await response.blob()], `${photo.name.replace(/\.\w{2,5}$/, '')}.webp`, { type: 'image/webp' });
}

/** Videos are stored only as HLS segments, which cannot be uploaded again. */
const downloadPhotos = (media: readonly ItemMedia[]): Promise<File[]> =>
  Promise.all(media.filter(({ kind }) => kind === 'picture').map(download));

export const photosOfLot = async (lot: string): Promise<File[]> => downloadPhotos(await listReadyMedia(lot));

/** Passes `add` the shared photos followed by the new files. Asks first if the lot would lose a video. */
export async function addToShared(
  shared: readonly ItemMedia[],
  files: readonly File[],
  add: (files: File[]) => void,
): Promise<void> {
  const photos = await downloadPhotos(shared);
  const proceed = () => add([...photos, ...files]);
  if (photos.length === shared.length) return proceed();
  confirmAction({ title: t('goods.videosTitle'), text: t('goods.videosText'), yes: t('goods.add') }, proceed);
}

export const SharedTiles = ({ shared }: { shared: readonly ItemMedia[] }): VNode => (
  <>
    {shared.map((item) => (
      <li key={item.id} data-shared={item.id}>
        <div class="tile">
          <Picture good={item} sizes="120px" label="" />
        </div>
        <p class="name hint truncate">{item.name}</p>
      </li>
    ))}
  </>
);

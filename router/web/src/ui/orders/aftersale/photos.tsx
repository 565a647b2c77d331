/** Attaches photos to an order's message, and shows them. They are private, so each is fetched with the user's token. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { OrderRef } from '../../../core/order';
import { t } from '../../../i18n';
import { getPhoto } from '../../../net/aftersale';
import type { Hat } from '../../../net/session';
import { Close, Photo } from '../../icons';
import { Dialog } from '../../kit/dialog';
import { FileButton } from '../../kit/filebutton';
import { ErrorLine } from '../../kit/states';

const MAX_PHOTOS = 4;
const MAX_SIDE_PX = 1_600;
/** Four fit in one request. */
const MAX_BASE64_LENGTH = 1_000_000;

/** A smaller JPEG in Base64. Rejects if the browser cannot decode the file. */
async function shrink(file: File): Promise<string> {
  const image = await createImageBitmap(file);
  try {
    for (let scale = Math.min(1, MAX_SIDE_PX / Math.max(image.width, image.height)); ; scale *= 0.75) {
      const [width, height] = [Math.ceil(image.width * scale), Math.ceil(image.height * scale)];
      const canvas = Object.assign(document.createElement('canvas'), { width, height });
      const context = canvas.getContext('2d');
      if (!context) throw new Error('the browser has no 2D canvas');
      // JPEG has no transparency.
      context.fillStyle = '#fff';
      context.fillRect(0, 0, width, height);
      context.imageSmoothingQuality = 'high';
      context.drawImage(image, 0, 0, width, height);
      const jpeg = canvas.toDataURL('image/jpeg', 0.85).replace(/^[^,]*,/, '');
      if (jpeg.length <= MAX_BASE64_LENGTH) return jpeg;
    }
  } finally {
    image.close();
  }
}

export interface Attachments {
  photos: string[];
  /** The message must wait, or it would leave without the photos that were just chosen. */
  isReading: boolean;
  error: string;
  add: (files: File[]) => Promise<void>;
  remove: (photos: string[]) => void;
}

export function useAttachments(): Attachments {
  const [photos, setPhotos] = useState<string[]>([]);
  const [reads, setReads] = useState(0);
  const [error, setError] = useState('');
  const add = async (files: File[]) => {
    const free = MAX_PHOTOS - photos.length;
    setError(files.length > free ? t('photos.tooMany', { n: MAX_PHOTOS }) : '');
    setReads((count) => count + 1);
    for (const file of files.slice(0, free)) {
      await shrink(file).then(
        (jpeg) => setPhotos((before) => [...new Set([...before, jpeg])].slice(0, MAX_PHOTOS)),
        () => setError(t('photos.unreadable', { name: file.name })),
      );
    }
    setReads((count) => count - 1);
  };
  const remove = (removed: string[]) => {
    setError('');
    setPhotos((before) => before.filter((photo) => !removed.includes(photo)));
  };
  return { photos, isReading: reads > 0, error, add, remove };
}

export function PhotoPicker({ photos, isReading, error, add, remove }: Attachments): VNode {
  return (
    <div class="order-photos">
      {photos.map((photo, at) => (
        <button
          key={photo}
          type="button"
          class="thumb"
          aria-label={t('photos.remove', { n: at + 1 })}
          onClick={() => remove([photo])}
        >
          <img src={`data:image/jpeg;base64,${photo}`} alt="" />
          <Close />
        </button>
      ))}
      <FileButton accept="image/*" multiple testId="attach-photos" onFiles={add}>
        {isReading ? <span class="spinner" aria-hidden="true" /> : <Photo />}
        {t('photos.add')}
      </FileButton>
      {photos.length > 0 && <p class="hint">{t('photos.private')}</p>}
      <ErrorLine text={error} />
    </div>
  );
}

export function SentPhoto({ order, hat, number }: { order: OrderRef; hat: Hat; number: number }): VNode {
  /** `null` after a failure. */
  const [url, setUrl] = useState<string | null | undefined>(undefined);
  const [isOpen, setOpen] = useState(false);
  const load = () =>
    void getPhoto(order, hat, number).then(
      (file) => setUrl(URL.createObjectURL(file)),
      () => setUrl(null),
    );
  useEffect(load, []);
  useEffect(() => () => void (url && URL.revokeObjectURL(url)), [url]);
  const name = t('gallery.photo', { n: number });
  return (
    <>
      <button type="button" class="thumb" data-testid="sent-photo" onClick={url === null ? load : () => setOpen(true)}>
        <span class="quiet">{name}</span>
        {url ? <img src={url} alt="" /> : url === null && t('ui.retry')}
      </button>
      {isOpen && url && (
        <Dialog title={name} class="photo-viewer" onClose={() => setOpen(false)}>
          <a href={url} target="_blank" rel="noopener">
            <img src={url} alt={name} />
          </a>
        </Dialog>
      )}
    </>
  );
}

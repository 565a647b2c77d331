/** The account page's photo and banner, and the staff's button that removes another seller's. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { hue } from '../../core/names';
import { t } from '../../i18n';
import { deleteImage, type ImageKind, takeDownImages, uploadImage } from '../../net/discovery';
import { useAction, useSingleAction } from '../../state/action';
import { Avatar, imageRevision, SellerImage } from '../kit/avatar';
import { Confirm, confirmAction } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';
import '../../styles/images.css';

/** The sizes that the server stores. */
const SIZES: Record<ImageKind, [number, number]> = { photo: [256, 256], banner: [1_280, 320] };
const KINDS: ImageKind[] = ['photo', 'banner'];
const JPEG_QUALITY = 0.92;

/** Crops and scales a file, because a phone's photo exceeds the upload limit. Null if the browser cannot decode it. */
async function shrink(file: File, kind: ImageKind): Promise<Blob | null> {
  const [width, height] = SIZES[kind];
  const image = await createImageBitmap(file).catch(() => null);
  const canvas = Object.assign(document.createElement('canvas'), { width, height });
  const context = canvas.getContext('2d');
  if (!image || !context) return null;
  const scale = Math.max(width / image.width, height / image.height);
  const [drawnWidth, drawnHeight] = [image.width * scale, image.height * scale];
  // JPEG has no transparency.
  context.fillStyle = '#fff';
  context.fillRect(0, 0, width, height);
  context.imageSmoothingQuality = 'high';
  context.drawImage(image, (width - drawnWidth) / 2, (height - drawnHeight) / 2, drawnWidth, drawnHeight);
  image.close();
  return new Promise((resolve) => canvas.toBlob(resolve, 'image/jpeg', JPEG_QUALITY));
}

/** Shows the new images on this page, and replaces the cached ones that its next load would show. */
function reloadImages(user: string): void {
  imageRevision.value = `?v=${Date.now()}`;
  for (const kind of KINDS) {
    fetch(`/api/v1/sellers/${user}/images/${kind}`, { cache: 'reload' })
      .then((got) => got.blob())
      .catch(() => null);
  }
}

export function ProfileImages({ id, name }: { id: string; name: string }): VNode {
  const { isBusy, problem, run: track } = useAction();
  const lastRequest = useRef<Promise<void>>(Promise.resolve());
  // An image that is chosen during another's upload waits for it, so that the last choice is the one that stays.
  const run = (request: () => Promise<void>): void =>
    track(() => (lastRequest.current = lastRequest.current.then(request, request)));
  const [isUnreadable, setUnreadable] = useState(false);
  const [exists, setExists] = useState<Record<ImageKind, boolean>>({ photo: false, banner: false });
  const mark = (kind: ImageKind, value: boolean): void => setExists((before) => ({ ...before, [kind]: value }));
  const choose = (kind: ImageKind, input: HTMLInputElement): void => {
    const file = input.files?.[0];
    input.value = '';
    if (!file) return;
    run(async () => {
      const image = await shrink(file, kind);
      setUnreadable(!image);
      if (!image) return;
      await uploadImage(kind, image);
      reloadImages(id);
      toast(t('ui.saved'));
    });
  };
  const remove = (kind: ImageKind): void =>
    confirmAction(
      { title: t(`images.${kind}.remove`), text: t('images.removeText'), yes: t(`images.${kind}.remove`) },
      () =>
        run(async () => {
          await deleteImage(kind);
          mark(kind, false);
          reloadImages(id);
          toast(t('images.removed'));
        }),
    );
  return (
    <section class="panel stack profile-images" data-testid="profile-images" aria-busy={isBusy}>
      <div>
        <h2>{t('images.title')}</h2>
        <p class="hint">{t('images.hint')}</p>
      </div>
      <div class="profile-banner" style={{ '--hue': hue(id) }}>
        <SellerImage id={id} kind="banner" onLoad={() => mark('banner', true)} />
      </div>
      <div class="profile-photo">
        <Avatar id={id} name={name} size={72} />
        <SellerImage id={id} kind="photo" onLoad={() => mark('photo', true)} />
      </div>
      {KINDS.map((kind) => (
        <div key={kind} class="lever-row">
          <label class="button soft small image-picker">
            {t(`images.${kind}.choose`)}
            <input type="file" accept="image/*" onChange={(event) => choose(kind, event.currentTarget)} />
          </label>
          {exists[kind] && (
            <button type="button" class="button ghost small" aria-disabled={isBusy} onClick={() => remove(kind)}>
              {t(`images.${kind}.remove`)}
            </button>
          )}
        </div>
      ))}
      {isUnreadable && <ErrorLine text={t('images.unreadable')} />}
      <ErrorLine problem={problem} />
    </section>
  );
}

export function TakeDownImages({ seller }: { seller: string }): VNode {
  const [isAsking, setAsking] = useState(false);
  const { problem, run } = useSingleAction();
  const takeDown = (): void =>
    run(async () => {
      await takeDownImages(seller);
      reloadImages(seller);
      setAsking(false);
      toast(t('images.removed'));
    });
  return (
    <>
      <button type="button" class="button soft" onClick={() => setAsking(true)}>
        {t('images.takeDown')}
      </button>
      {isAsking && (
        <Confirm
          title={t('images.takeDownTitle')}
          text={t('images.takeDownText')}
          yes={t('images.takeDown')}
          danger
          onYes={takeDown}
          onNo={() => setAsking(false)}
        >
          <ErrorLine problem={problem} />
        </Confirm>
      )}
    </>
  );
}

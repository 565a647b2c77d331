/** Uploads the site's logo. The browser fits any image into the square PNG that the server accepts. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import { removeLogo, saveLogo } from '../../net/site';
import { getSiteLinks } from '../../net/social';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import { Brand } from '../icons';
import { confirmAction } from '../kit/dialog';
import { FileButton } from '../kit/filebutton';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { applySite } from './apply';

/** The smallest always fits, even uncompressed. */
const SIZES_PX = [512, 384, 192];
const MAX_BASE64_LENGTH = Math.floor((256 * 1024) / 3) * 4;

/** The image as a PNG in Base64. Rejects if the browser cannot decode the file. */
async function toSquarePng(file: File): Promise<string> {
  const image = new Image();
  image.src = URL.createObjectURL(file);
  try {
    await image.decode();
    // An SVG file may have no size of its own.
    const [width, height] = [image.naturalWidth || 1, image.naturalHeight || 1];
    let png = '';
    for (const size of SIZES_PX) {
      const canvas = Object.assign(document.createElement('canvas'), { width: size, height: size });
      const scale = size / Math.max(width, height);
      const [left, top] = [(size - width * scale) / 2, (size - height * scale) / 2];
      const context = canvas.getContext('2d');
      if (!context) throw new Error('the browser has no 2D canvas');
      context.imageSmoothingQuality = 'high';
      context.drawImage(image, left, top, width * scale, height * scale);
      png = canvas.toDataURL('image/png').replace(/^[^,]*,/, '');
      if (png.length <= MAX_BASE64_LENGTH) break;
    }
    return png;
  } finally {
    URL.revokeObjectURL(image.src);
  }
}

export function LogoPanel(): VNode {
  const { problem, run } = useSingleAction();
  const [isUnreadable, setUnreadable] = useState(false);
  const upload = ([file]: File[]): void => {
    if (!file) return;
    run(async () => {
      const png = await toSquarePng(file).catch(() => undefined);
      setUnreadable(png === undefined);
      if (png === undefined) return;
      const save = () => saveLogo(png).then(applySite);
      // A colleague may have uploaded one since this page loaded.
      applySite(await getSiteLinks());
      if (!site.value.logo_url) return save();
      confirmAction(
        {
          title: t('siteadmin.logo.replaceAsk'),
          text: t('siteadmin.logo.replaceText'),
          yes: t('siteadmin.logo.replace'),
          children: <Brand />,
        },
        () => run(save),
      );
    });
  };
  const remove = (): void =>
    confirmAction(
      { title: t('siteadmin.logo.remove'), text: t('images.removeText'), yes: t('siteadmin.logo.remove') },
      () => run(() => removeLogo().then(applySite)),
    );
  return (
    <section class="panel stack" aria-labelledby="site-logo">
      <h2 id="site-logo">{t('siteadmin.logo')}</h2>
      <div class="lever-row site-logo">
        <Brand />
        <FileButton accept="image/*" testId="logo-file" onFiles={upload}>
          {t('siteadmin.logo.upload')}
        </FileButton>
        {site.value.logo_url && (
          <GuardedButton class="button ghost-danger" onClick={remove}>
            {t('siteadmin.logo.remove')}
          </GuardedButton>
        )}
      </div>
      <p class="hint">{t('siteadmin.logo.hint')}</p>
      {isUnreadable && <ErrorLine text={t('siteadmin.logo.unreadable')} />}
      <ErrorLine problem={problem} />
    </section>
  );
}

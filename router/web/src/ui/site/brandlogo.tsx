/** The site's logo. A wordmark is shown without its margins, and a logo that the theme would hide gets a plate. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type LogoLook, measureLogo } from '../../core/logo';

const SAMPLE_PX = 128;

function measure(image: HTMLImageElement): LogoLook {
  const canvas = Object.assign(document.createElement('canvas'), { width: SAMPLE_PX, height: SAMPLE_PX });
  const context = canvas.getContext('2d');
  context?.drawImage(image, 0, 0, SAMPLE_PX, SAMPLE_PX);
  return measureLogo(context?.getImageData(0, 0, SAMPLE_PX, SAMPLE_PX).data ?? [], SAMPLE_PX);
}

export function BrandLogo({ url }: { url: string }): VNode {
  const [{ aspect, tone }, setLook] = useState<LogoLook>({ aspect: 1 });
  return (
    <img
      src={url}
      alt=""
      class="brand-mark"
      data-wide={aspect > 1}
      data-tone={tone}
      style={{ '--aspect': aspect }}
      onLoad={({ currentTarget }) => setLook(measure(currentTarget))}
    />
  );
}

/** The live studio of a show. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import { users } from '../net/session';
import { useTitle } from '../state/chrome';
import { ShowStudio } from '../ui/studio/show';
import { StudioWelcome } from '../ui/studio/welcome';
import '../styles/studio.css';
import '../styles/studio-live.css';

export default function StudioShow({ id = '' }: { id?: string }): VNode {
  const seller = users.seller.value?.id;
  useTitle(t('studio.title'));
  return seller === undefined ? <StudioWelcome /> : <ShowStudio key={seller} id={id} />;
}

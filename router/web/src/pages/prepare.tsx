/** The page on which a seller prepares a show. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import { users } from '../net/session';
import { useTitle } from '../state/chrome';
import { PrepareShow } from '../ui/prepare/show';
import { StudioWelcome } from '../ui/studio/welcome';
import '../styles/studio.css';
import '../styles/studio-live.css';
import '../styles/prepare.css';

export default function Prepare({ id = '' }: { id?: string }): VNode {
  const seller = users.seller.value?.id;
  useTitle(t('prepare.title'));
  return seller === undefined ? <StudioWelcome /> : <PrepareShow key={seller} id={id} />;
}

/** The state of the page's socket. It is visible only while the socket is down. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import type { Channel } from '../state/channel';

export function LinkState({ room }: { room: Channel }): VNode {
  const link = room.connection.link.value;
  const isDown = link === 'retrying' || link === 'stopped';
  return (
    <p class={isDown ? 'link-state badge warn' : 'quiet'} role="status" data-testid="link" data-link={link} data-node={room.connection.node.value?.node}>
      {link === 'retrying' && <span class="spinner" aria-hidden="true" />}{t(`link.${link}`)}
    </p>
  );
}

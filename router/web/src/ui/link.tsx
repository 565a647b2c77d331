/** The state of the page's socket. It is visible only while the socket is down, or the room is not joined. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import type { Channel } from '../state/channel';

export function LinkState({ room }: { room: Channel }): VNode {
  const link = room.link.value;
  const isDown = link === 'busy' || link === 'retrying' || link === 'stopped';
  return (
    <p class={isDown ? 'link-state badge warn' : 'quiet'} role="status" data-testid="link" data-link={link} data-node={room.connection.node.value?.node}>
      {isDown && link !== 'stopped' && <span class="spinner" aria-hidden="true" />}{t(`link.${link}`)}
    </p>
  );
}

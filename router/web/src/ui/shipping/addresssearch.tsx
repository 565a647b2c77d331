/** Search for a Korean address. Nothing is loaded from Kakao until the user opens it. */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type FoundAddress, isolatedOrigin, parseSearchMessage } from '../../core/addresssearch';
import { t } from '../../i18n';
import { site } from '../../state/branding';
import { ErrorLine } from '../kit/states';

const LOAD_TIMEOUT_MS = 15_000;

type SearchState = 'closed' | 'loading' | 'ready' | 'failed';

/** Renders nothing unless the site has turned the search on. */
export function AddressSearch({ onFound }: { onFound: (address: FoundAddress) => void }): VNode | null {
  const origin = isolatedOrigin(site.value.address_search_origin, location.hostname);
  const [state, setState] = useState<SearchState>('closed');
  const frame = useRef<HTMLIFrameElement>(null);
  useLayoutEffect(() => {
    const receive = (event: MessageEvent<unknown>): void => {
      if (event.origin !== origin || event.source !== frame.current?.contentWindow) return;
      const message = parseSearchMessage(event.data);
      if (message) setState(message.type === 'selected' ? 'closed' : message.type);
      if (message?.type === 'selected') onFound(message.address);
    };
    window.addEventListener('message', receive);
    return () => window.removeEventListener('message', receive);
  }, [origin, onFound]);
  useLayoutEffect(() => {
    if (state !== 'loading') return undefined;
    frame.current?.scrollIntoView({ block: 'nearest' });
    // A frame that cannot load fires no error event.
    const timer = window.setTimeout(() => setState('failed'), LOAD_TIMEOUT_MS);
    return () => window.clearTimeout(timer);
  }, [state]);
  if (!origin) return null;
  const isOpen = state === 'loading' || state === 'ready';
  return (
    <div class="field address-search" data-testid="address-search" data-state={state}>
      <button
        type="button"
        class="button soft"
        aria-expanded={isOpen}
        aria-describedby="address-search-hint"
        onClick={() => setState(isOpen ? 'closed' : 'loading')}
      >
        {state === 'loading' && <span class="spinner" aria-hidden="true" />}
        {t(isOpen ? 'address.search.close' : 'address.search')}
      </button>
      <p class="hint" id="address-search-hint">
        {t('address.search.privacy')}
      </p>
      {state === 'failed' && <ErrorLine text={t('address.search.failed')} />}
      {isOpen && (
        <iframe
          ref={frame}
          title={t('address.search')}
          sandbox="allow-scripts allow-same-origin allow-forms"
          src={`${origin}/address-search.html#${location.origin}`}
        />
      )}
    </div>
  );
}

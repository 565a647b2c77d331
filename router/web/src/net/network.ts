/** Reports events after which the device may have a new address. */

/** The Network Information API, which only Chromium has. */
interface NetworkInformation extends EventTarget {
  type?: string;
}

/** Calls `listener` when the device comes online or moves between Wi-Fi and mobile data. Returns a function that stops. */
export function onNetworkChange(listener: () => void): () => void {
  const abort = new AbortController();
  const { signal } = abort;
  const { connection } = navigator as { connection?: NetworkInformation };
  let type = connection?.type;
  const onChange = (): void => {
    // The event also fires for each new bandwidth estimate.
    if (connection?.type === type) return;
    type = connection?.type;
    if (type !== 'none') listener();
  };
  connection?.addEventListener('change', onChange, { signal });
  window.addEventListener('online', () => listener(), { signal });
  return () => abort.abort();
}

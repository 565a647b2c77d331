/**
 * Web Storage that never throws. `localStorage` is null in some in-app browsers, merely reading the property throws
 * when site data is blocked, and writing throws when the quota is full. Every caller must work without it.
 */

export interface Store {
  get: (key: string) => string | null;
  /** The parsed value, or null if it is missing or malformed. */
  getJson: (key: string) => unknown;
  /** Stores `value`, or removes the key if it is undefined. Returns whether that worked. */
  set: (key: string, value: string | undefined) => boolean;
}

function attempt<T>(action: () => T): T | null {
  try {
    return action();
  } catch {
    return null;
  }
}

function safeStore(open: () => Storage): Store {
  const get = (key: string) => attempt(() => open().getItem(key));
  return {
    get,
    getJson: (key) => attempt((): unknown => JSON.parse(get(key) ?? 'null')),
    set: (key, value) =>
      attempt(() => (value === undefined ? open().removeItem(key) : open().setItem(key, value))) !== null,
  };
}

export const localStore = safeStore(() => localStorage);
/** Lasts until the tab closes. */
export const tabStore = safeStore(() => sessionStorage);

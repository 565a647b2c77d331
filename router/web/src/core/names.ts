/**
 * Names of people, as the server has sent them. The id of an earlier guest contains the name (`guest-mina-x7k2…`), but is never
 * decoded here: only the server knows whether that name has been erased.
 */

const KNOWN_MAX = 2_000;
const known = new Map<string, string>();

/** The only user seen under each name, or `null` if there were several. */
const owners = new Map<string, string | null>();
const foldName = (name: string): string =>
  name
    .normalize('NFKC')
    .replace(/[\s\p{Default_Ignorable_Code_Point}]/gu, '')
    .toLowerCase();

/** Sets an entry of a bounded map; the oldest is forgotten first. */
function remember<T>(map: Map<string, T>, key: string, value: T): void {
  map.delete(key);
  map.set(key, value);
  const [oldest] = map.keys();
  if (map.size > KNOWN_MAX && oldest !== undefined) map.delete(oldest);
}

/** Notes that a user goes by this name. Returns whether another user does too. */
function claimName(id: string, name: string): boolean {
  const key = foldName(name);
  const isShared = owners.has(key) && owners.get(key) !== id;
  remember(owners, key, isShared ? null : id);
  return isShared;
}

/** Restores the capital of a name that the server has read, in lower case, from an earlier guest's id. */
export const spelledName = (id: string, name: string): string =>
  id.startsWith(`guest-${name}-`) ? name.charAt(0).toUpperCase() + name.slice(1) : name;

/**
 * Remembers how someone writes their name. An empty name was erased, and is final: a user who returns has the same id, so
 * their new name would label their old bids.
 */
export function learnName(id: string, name: string): void {
  if (known.get(id) === '') return;
  remember(known, id, spelledName(id, name));
  if (name) claimName(id, name);
}

/** Whether a guest may use this trimmed name: up to 24 characters of any script, with a visible letter or digit. */
export function isValidName(name: string): boolean {
  const visible = name.replace(/\p{Default_Ignorable_Code_Point}/gu, '');
  return Array.from(name).length <= 24 && /[\p{L}\p{N}]/u.test(visible) && !/[\p{Cc}\p{Bidi_Control}]/u.test(name);
}

/** Somebody with an account: the id tells no name, the room does. */
export const isMember = (id: string) => /^m-[0-9a-f]{32}$/.test(id);

export const isGuest = (id: string): boolean => id.startsWith('guest-');

/** Whether this is a user whose name the server has not sent. */
export const needsName = (id: string): boolean => (isMember(id) || isGuest(id)) && !known.has(id);

/** What to call someone, or nothing if all that is known is what kind of person they are. */
export function displayName(id: string): string | undefined {
  return known.get(id) || (isMember(id) || isGuest(id) ? undefined : id);
}

/** The tail that tells two guests of one name apart. */
export function nameTail(id: string): string {
  return /^guest-.+-([A-Za-z0-9]+)$/.exec(id)?.[1]?.slice(-2) ?? '';
}

/** A guest's tail, but only where the name is unknown or another user has it too. */
export function tailIfAmbiguous(id: string, name = displayName(id)): string {
  return name === undefined || claimName(id, name) ? nameTail(id) : '';
}

/** A stable number from an id, for colours (FNV-1a). */
export function hue(id: string): number {
  let h = 0x811c9dc5;
  for (let i = 0; i < id.length; i += 1) h = Math.imul(h ^ id.charCodeAt(i), 0x01000193) >>> 0;
  return h % 360;
}

/** A fresh id for a command: 20 characters of base32 (100 bits), within the protocol's alphabet. */
export function freshId(random: (n: number) => Uint8Array = (n) => crypto.getRandomValues(new Uint8Array(n))): string {
  return Array.from(random(20), (byte) => 'abcdefghijklmnopqrstuvwxyz234567'[byte & 31]).join('');
}

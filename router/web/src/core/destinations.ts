/** A lot's shipping fees by destination. */
import type { components } from './openapi';

export type ShippingArea = components['schemas']['ShippingArea'];

/** As on the server, a British prefix is a whole area or district, so `PA2` does not cover `PA20`. */
function isInArea(destination: string, prefix: string): boolean {
  const district = /^GB[A-Z]+(\d{0,2})$/.exec(prefix)?.[1];
  const rest = district === undefined ? /^/ : [/^(\d|$)/, /^(\d?\D|$)/, /^(\d\D|\d?$)/][district.length];
  return destination.startsWith(prefix) && Boolean(rest?.test(destination.slice(prefix.length)));
}

/** The area with the longest prefix of a token's `ships_to` claim. */
export function areaOf(areas: readonly ShippingArea[], destination: string): ShippingArea | undefined {
  const matching = areas.filter(({ prefix }) => isInArea(destination, prefix));
  matching.sort((a, b) => b.prefix.length - a.prefix.length);
  return matching[0];
}

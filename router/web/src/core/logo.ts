/** Measures a logo, which is stored as a square with transparent margins. Pure. */

export interface LogoLook {
  /** The width of the visible band over its height. 1 unless it is a wordmark. */
  aspect: number;
  /** Set if much of it would vanish on a background of that tone. */
  tone?: 'dark' | 'light';
}

const WORDMARK_ASPECT = 1.8;
/** A logo that fills more of its band has a background of its own. */
const SOLID_SHARE = 0.7;
const VANISHING_SHARE = 0.3;

/** `rgba` has the pixels of a square of `size` by `size`. */
export function measureLogo(rgba: ArrayLike<number>, size: number): LogoLook {
  let [margin, visible, dark, light] = [size / 2, 0, 0, 0];
  for (let pixel = 0; pixel < size * size; pixel += 1) {
    const channel = (at: number) => rgba[pixel * 4 + at] ?? 0;
    if (channel(3) < 32) continue;
    const [row, luma] = [Math.floor(pixel / size), 0.3 * channel(0) + 0.59 * channel(1) + 0.11 * channel(2)];
    margin = Math.min(margin, row, size - 1 - row);
    visible += 1;
    dark += Number(luma < 70);
    light += Number(luma > 215);
  }
  const height = size - 2 * margin;
  const aspect = height > 0 && size / height >= WORDMARK_ASPECT ? size / height : 1;
  const hasContrast = visible > SOLID_SHARE * size * height && Math.max(dark, light) < visible * 0.98;
  if (hasContrast || Math.max(dark, light) <= visible * VANISHING_SHARE) return { aspect };
  return { aspect, tone: dark > light ? 'dark' : 'light' };
}

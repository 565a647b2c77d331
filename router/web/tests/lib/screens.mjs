// Photographs a screen in both languages, sizes and themes, and checks each picture with axe.
import { AssertionError } from 'node:assert';
import * as b from './browser.mjs';

export const PHONE = { width: 390, height: 844 };
export const DESKTOP = { width: 1440, height: 900 };
const NARROWEST = { width: 320, height: 568 };
/** Photographing takes most of a run, so `SCREENS` can select screens by a pattern of their names. */
const SELECTED = new RegExp(process.env.SCREENS ?? '');
/** A theme changes only colours, so the second one needs only axe's rules about them. */
const THEME_RULES = { light: undefined, dark: ['color-contrast', 'link-in-text-block'] };
/** A longer animation, such as a spinner or a fading chat message, is not waited for. */
const TRANSITION_MAX_MS = 1_000;

/** axe would misjudge the contrast of a colour that is still changing. */
async function awaitTransitions(page) {
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
  await page.waitForFunction(
    (maxMs) =>
      document
        .getAnimations()
        .every(({ playState, effect }) => playState !== 'running' || effect.getComputedTiming().endTime > maxMs),
    TRANSITION_MAX_MS,
  );
}

/** The footer's switch keeps a form's or a dialog's state. A room has no footer, but its sheets survive a reload. */
async function switchLanguage(page, lang) {
  const button = page.locator(`.foot .langs button[lang=${lang}]`);
  if (await button.count()) {
    // A modal dialog would block a real click.
    await button.dispatchEvent('click');
  } else {
    await page.evaluate((chosen) => localStorage.setItem('rushroom.lang', chosen), lang);
    await page.reload();
  }
  await page.waitForSelector(`html[lang=${lang}]`);
}

async function setTheme(page, theme) {
  await page.emulateMedia({ colorScheme: theme });
  await page.waitForSelector(`html[data-theme=${theme}]`);
}

/**
 * Saves pictures as `artifacts/PREFIX-NAME-LANGUAGE-WIDTH-THEME.jpeg`. Violations are collected in `faults`, so that
 * one run reports those of every screen. The caller must assert that there are none.
 */
export function screenRecorder(prefix) {
  const faults = [];

  async function record(what, check) {
    try {
      await check();
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error;
      faults.push(`${what}: ${Array.isArray(error.actual) ? error.actual.join('; ') : error.message}`);
      console.error(faults.at(-1));
    }
  }

  async function captureSize(page, name, size) {
    await page.setViewportSize(size);
    const fullPage = (await page.locator('dialog[open]').count()) === 0;
    for (const [theme, runOnly] of Object.entries(THEME_RULES)) {
      const file = `${prefix}-${name}-${size.width}-${theme}`;
      await setTheme(page, theme);
      await awaitTransitions(page);
      await record(file, () => b.fits(page));
      await record(file, () => b.shot(page, file, { fullPage, runOnly, type: 'jpeg' }));
    }
  }

  /**
   * `ready` is a selector that matches in both languages once the screen has loaded. `restore` brings back what a
   * room's reload loses. The page is left in its own language and size, and in the light theme.
   */
  async function capture(page, name, ready, restore) {
    await page.waitForSelector(ready);
    if (!SELECTED.test(name)) {
      await restore?.();
      return;
    }
    await page.waitForSelector(b.at('toast'), { state: 'detached' });
    const [ownSize, ownLang] = [page.viewportSize(), await page.getAttribute('html', 'lang')];
    for (const lang of [ownLang === 'ko' ? 'en' : 'ko', ownLang]) {
      await switchLanguage(page, lang);
      await page.waitForSelector(ready);
      await restore?.();
      for (const size of [PHONE, DESKTOP]) await captureSize(page, `${name}-${lang}`, size);
      await page.setViewportSize(NARROWEST);
      await awaitTransitions(page);
      await record(`${prefix}-${name}-${lang}-${NARROWEST.width}`, () => b.fits(page));
      await page.setViewportSize(ownSize);
    }
    await setTheme(page, 'light');
    await awaitTransitions(page);
  }

  return { capture, faults };
}

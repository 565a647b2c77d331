// Stock Firefox, driven by Puppeteer over WebDriver BiDi. Playwright's BiDi mode needs commands that Firefox ESR lacks.
import { launch } from 'puppeteer-core';

/** Launches Firefox with a fake camera and microphone. */
export function launchFirefox() {
  return launch({
    browser: 'firefox',
    executablePath: process.env.FIREFOX ?? '/usr/bin/firefox-esr',
    timeout: 90_000,
    defaultViewport: { width: 1000, height: 700 },
    extraPrefsFirefox: { 'media.navigator.streams.fake': true, 'media.navigator.permission.disabled': true },
  });
}

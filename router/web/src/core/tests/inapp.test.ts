import { expect, it } from 'vitest';
import { inAppBrowser } from '../inapp';

const PAGE = 'https://shop.example/s/1?tab=lots#top';
const IPHONE = 'Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko)';
const android = (mark: string) =>
  `Mozilla/5.0 (Linux; Android 14; SM-S918N${mark}) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0.0.0 Mobile Safari/537.36`;

it.each([
  [
    `${IPHONE} Mobile/15E148 KAKAOTALK 10.8.5`,
    'kakaotalk://web/openExternal?url=https%3A%2F%2Fshop.example%2Fs%2F1%3Ftab%3Dlots%23top',
  ],
  [`${android('; wv')} Line/14.10.0/IAB`, 'https://shop.example/s/1?tab=lots&openExternalBrowser=1#top'],
  [`${android('')} NAVER(inapp; search; 2000; 12.6.1)`, 'intent://shop.example/s/1?tab=lots#Intent;scheme=https;end'],
  [android('; wv'), 'intent://shop.example/s/1?tab=lots#Intent;scheme=https;end'],
  [`${IPHONE} Mobile/15E148 Instagram 339.0.3 Safari/604.1`, undefined],
  [`${IPHONE} Mobile/15E148`, undefined],
])('%s is an in-app browser', (userAgent, exitUrl) => expect(inAppBrowser(userAgent, PAGE)).toEqual({ exitUrl }));

it.each([
  android(''),
  `${IPHONE} Version/17.5 Mobile/15E148 Safari/604.1`,
  `${IPHONE} CriOS/126.0.6478.54 Mobile/15E148 Safari/604.1`,
  'Mozilla/5.0 (Android 14; Mobile; rv:128.0) Gecko/128.0 Firefox/128.0',
])('%s is a standalone browser', (userAgent) => expect(inAppBrowser(userAgent, PAGE)).toBeUndefined());

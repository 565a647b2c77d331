// A real identity provider for a test, as `.ci/services/oidc` starts it: `env` has a node's settings to sign people in by it.
import { createHash } from 'node:crypto';
import { after, afterEach, before } from 'node:test';
import * as b from './browser.mjs';
import { startCluster } from './cluster.mjs';
import { startService } from './service.mjs';

/** The account number of whom the provider knows by `name` (router/edge/router-auth/src/login/mod.rs: `VerifiedIdentity::id`). */
export function accountOf(issuer, name) {
  const length = Buffer.alloc(8);
  length.writeBigUInt64LE(BigInt(Buffer.byteLength(issuer)));
  return `m-${createHash('sha256').update(length).update(issuer).update(name).digest('hex').slice(0, 32)}`;
}

export function startProvider() {
  const { says, stop } = startService('oidc');
  return {
    env: {
      RUSHROOM_AUTH_OIDC_ISSUER: says('OIDC_ISSUER'),
      RUSHROOM_AUTH_OIDC: says('OIDC_CLIENT_ID'),
      RUSHROOM_AUTH_OIDC_SECRET: says('OIDC_CLIENT_SECRET'),
      RUSHROOM_AUTH_OIDC_LABEL: 'Test ID',
    },
    stop,
  };
}

/** Brings the providers' buttons on screen. A room has them in its sign-in dialog. */
export async function offerProviders(page) {
  await page.waitForSelector(`${b.at('way-oidc')}, ${b.at('room-signin')}`);
  if (!(await page.$(`${b.at('way-oidc')}, dialog[open]`))) await page.locator(b.at('room-signin')).first().click();
  await page.waitForSelector(b.at('way-oidc'));
}

/** By the provider's own form, as a person does. */
export async function signInAs(page, name) {
  await offerProviders(page);
  await page.click(b.at('way-oidc'));
  await page.fill('input[name=login]', name);
  await page.click('form:has(input) button');
}

/** For all tests of a file: a browser (`chrome`), and a `cluster` that signs people in by such a provider; `env`: its other settings, or what makes them of the provider's. */
export function stageWithProvider(name, env, payments, start = startCluster) {
  const stage = {};
  let provider;
  before(async () => {
    provider = startProvider();
    stage.provider = provider;
    [stage.chrome, stage.cluster] = await Promise.all([b.launch(), start(name, { ...provider.env, ...(typeof env === 'function' ? env(provider.env) : env) }, payments)]);
  }, { timeout: 90_000 });
  afterEach((t) => b.wreckage(t));
  after(async () => {
    await stage.chrome?.close();
    await stage.cluster?.stop();
    provider?.stop();
  });
  return stage;
}

/** Signs out. A session ends on this page only after the server has ended it, so a failure never looks like success. */
import { ask, problemOf } from './api';
import { writeGuestCookie } from './guestcookie';
import { forgetAccount, sessionKey, signedIn } from './session';

/** Ends the account's session, or else those of both guests. */
export async function signOut(): Promise<void> {
  const token = sessionKey();
  if (token === undefined) {
    await writeGuestCookie(() => ({}));
    signedIn('bidder', undefined);
    signedIn('seller', undefined);
    return;
  }
  await ask('post', '/api/v1/auth/sign-out', { body: { refresh_token: token } }).catch((caught: unknown) => {
    // The session has already ended.
    if (!['session_ended', 'no_account'].includes(problemOf(caught).code)) throw caught;
  });
  await forgetAccount();
}

/** Ends all of the account's sessions. It fails if this one has already ended, because the others then remain. */
export async function signOutEverywhere(): Promise<void> {
  await ask('post', '/api/v1/auth/sign-out', { body: { refresh_token: sessionKey() ?? '', everywhere: true } });
  await forgetAccount();
}

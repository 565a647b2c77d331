/** API calls for the reminders of queued lots. */
import type { components } from '../core/openapi';
import { ask } from './api';

export type LotReminder = components['schemas']['LotReminder'];

const hat = 'bidder';

export const listReminders = async (signal: AbortSignal): Promise<LotReminder[]> =>
  (await ask('get', '/api/v1/me/reminders', { hat, signal })).items;

export const setReminder = (id: string, isOn: boolean): Promise<unknown> =>
  ask(isOn ? 'put' : 'delete', '/api/v1/me/reminders/{id}', { at: { id }, hat });

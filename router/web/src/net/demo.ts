/** The experiments that `rushroom demo` runs for its console. */
import type { components } from '../core/openapi';
import { ask, call } from './api';

export type Experiment = components['schemas']['DemoExperiment'];

export const getDemo = (signal: AbortSignal): Promise<components['schemas']['DemoStatus']> =>
  ask('get', '/api/v1/admin/demo', { signal, once: true });
export const startExperiment = (name: 'rush' | `kill/${number}`): Promise<Response> =>
  call(`/api/v1/admin/demo/${name}`, { method: 'POST', hat: 'bidder', once: true });

/** The requests and results of PortOne's browser SDK, for the page on which a buyer pays or saves a card. */

export type SdkRequest = Record<string, unknown> & { customer?: Record<string, unknown> };

export interface PaymentMethod {
  name: string;
  request: SdkRequest;
}

export type FormParameters =
  | {
      kind: 'payment';
      request: SdkRequest & { orderName: string; totalAmount: number; currency: string };
      methods: PaymentMethod[];
    }
  | { kind: 'billing_key'; request: SdkRequest };

export interface FormRef {
  provider: string;
  form: string;
}

/** KG Inicis refuses a card without these. */
export interface Cardholder {
  fullName: string;
  phoneNumber: string;
  email: string;
}

/** `isError`: the window did not open. */
export type SdkOutcome =
  { status: 'failed'; message: string; isError?: true } | { status: 'finished'; fields: Record<string, string> };

const RESULT_FIELDS = ['paymentId', 'txId', 'paymentToken', 'billingKey', 'billingIssueToken'];

export function parseFormPath(path: string): FormRef | undefined {
  const [, provider, form] = /^\/payments\/(\w+)\/forms\/([\w.~-]+)$/.exec(path) ?? [];
  return provider && form ? { provider, form } : undefined;
}

/** The gateway gets a Korean name for the order, with spaces in its number. */
export const orderNumberOf = (orderName: string): string => orderName.replace(/^주문 /, '').replaceAll(' ', '-');

export const methodsOf = (parameters: FormParameters): PaymentMethod[] =>
  parameters.kind === 'payment' ? parameters.methods : [{ name: 'card', request: {} }];

export function sdkRequest(parameters: FormParameters, method: PaymentMethod, holder?: Cardholder): SdkRequest {
  const request = { ...parameters.request, ...method.request };
  if (!holder) return request;
  const digits = holder.phoneNumber.normalize('NFKC').replace(/[^\d+]/g, '');
  const phoneNumber = digits.replace(/^\+820?/, '0');
  return { ...request, customer: { ...request.customer, ...holder, phoneNumber } };
}

/** Reads what the SDK resolved to, or the query with which a phone returned. `undefined` if it holds no result. */
export function readOutcome(result: Record<string, unknown> | undefined): SdkOutcome | undefined {
  if (result?.code) return { status: 'failed', message: typeof result.message === 'string' ? result.message : '' };
  const fields: Record<string, string> = {};
  for (const name of RESULT_FIELDS) {
    const value = result?.[name];
    if (typeof value === 'string' && value !== '') fields[name] = value;
  }
  return Object.keys(fields).length > 0 ? { status: 'finished', fields } : undefined;
}

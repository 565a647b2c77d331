/** Creates one record from a form that may be submitted again after a request whose outcome is unknown. */
import { isSame } from '../core/merge';
import { freshId } from '../core/names';
import { Refused } from '../net/client';

/** Whether the failure leaves open what became of the request, or of an earlier one with its key. */
export function isOutcomeUnknown({ status }: { status: number }): boolean {
  return status === 0 || status === 401 || status === 429 || status >= 500;
}

export class Creation<B, R> {
  readonly #create: (body: B, key: string) => Promise<R>;
  readonly #edit: (created: R, body: B) => Promise<R>;
  /** The request that may have created the record. */
  #attempt: { body: B; key: string; isEdited?: boolean } | undefined;

  constructor(create: (body: B, key: string) => Promise<R>, edit: (created: R, body: B) => Promise<R>) {
    this.#create = create;
    this.#edit = edit;
  }

  /** A key is bound to its first body, so this repeats the earlier request as it was, and then saves any corrections. */
  async submit(body: B): Promise<R> {
    const attempt = (this.#attempt ??= { body, key: freshId() });
    const isCorrected = !isSame(attempt.body, body);
    let created: R;
    try {
      created = await this.#create(attempt.body, attempt.key);
    } catch (caught) {
      if (!(caught instanceof Refused) || isOutcomeUnknown(caught.problem)) throw caught;
      this.#attempt = undefined;
      if (isCorrected) return this.submit(body);
      throw caught;
    }
    attempt.isEdited ||= isCorrected;
    return attempt.isEdited ? this.#edit(created, body) : created;
  }
}

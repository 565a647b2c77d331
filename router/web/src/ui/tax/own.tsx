/** A seller's tax documents. */
import type { VNode } from 'preact';
import { Invoices } from './invoices';
import { YearlyReport } from './yearly';

export const TaxDocuments = (): VNode => (
  <>
    <Invoices />
    <YearlyReport isOwn />
  </>
);

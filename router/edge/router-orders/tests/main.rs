//! Checkout, payments, shipping, and what follows a sale.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod aftersale;
mod checkout;
mod migration;
mod old_orders;
mod order_rules;
mod order_table;
mod payments;
mod previous_release;
mod sale_cost;
mod staff;
mod webhooks;

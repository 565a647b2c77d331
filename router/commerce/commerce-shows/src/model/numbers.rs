//! What people call a lot: the number that its show assigns, or else the seller's own label.
//!
//! No two items of a show are called the same, ignoring case. An unsold lot and its relisting are one item.

use super::{Lot, Show, already_started};
use auction::AuctionId;
use commerce_types::error::{Error, Result, ShowRefusal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const LABEL_CHARS_MAX: usize = 12;
/// Letters that are drawn as nothing.
const HANGUL_FILLERS: [char; 4] = ['\u{115f}', '\u{1160}', '\u{3164}', '\u{ffa0}'];

/// Trims and validates a label.
pub fn parse_label(text: &str) -> Result<String> {
    let label = text.trim();
    let is_allowed =
        |c: char| (c.is_alphanumeric() && !HANGUL_FILLERS.contains(&c)) || matches!(c, '-' | '.' | '/' | '_' | ' ');
    let fits = label.chars().count() <= LABEL_CHARS_MAX;
    if !fits || !label.starts_with(char::is_alphanumeric) || !label.chars().all(is_allowed) {
        let why = "1 to 12 characters: a letter or digit, followed by letters, digits, spaces or - . / _";
        return Err(Error::invalid("label", why));
    }
    Ok(label.into())
}

/// What is written on an item, which it keeps in its next show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LotTag {
    Number(u32),
    Label(String),
}

fn with_suffix(text: &str, count: u32) -> String {
    let suffix = format!("-{count}");
    let stem: String = text.chars().take(LABEL_CHARS_MAX - suffix.len()).collect();
    stem + &suffix
}

impl Lot {
    pub(crate) fn tag(&self) -> Option<LotTag> {
        let number = self.number.map(LotTag::Number);
        self.label.clone().map(LotTag::Label).or(number)
    }

    /// The label, or else the number.
    #[must_use]
    pub fn shown_number(&self) -> Option<String> {
        let number = || self.number.map(|number| number.to_string());
        self.label.clone().or_else(number)
    }
}

impl Show {
    /// Numbers the new lots, counting on from the highest number. An import that was undone therefore leaves no gap.
    pub(crate) fn number_lots(&mut self) {
        let labels: BTreeSet<String> = self.lots.iter().filter_map(|lot| lot.label.clone()).collect();
        let mut number = self.lots.iter().filter_map(|lot| lot.number).max().unwrap_or(0);
        for lot in self.lots.iter_mut().filter(|lot| lot.number.is_none()) {
            number += 1;
            while lot.label.is_none() && labels.contains(&number.to_string()) {
                number += 1;
            }
            lot.number = Some(number);
        }
    }

    /// Gives a new lot the tag that it had in its previous show, unless it has a label. If another item is called the
    /// same, `4` becomes `4-2`, which still leads to the item. A fresh number could be the tag of a third one.
    pub(crate) fn keep_tag(&mut self, auction: &AuctionId, tag: &LotTag) {
        let (number, text) = match tag {
            LotTag::Number(number) => (Some(*number), number.to_string()),
            LotTag::Label(label) => (None, label.clone()),
        };
        let (mut shown, mut count) = (text.clone(), 1);
        while self.count_items_called(&shown) > 0 {
            count += 1;
            shown = with_suffix(&text, count);
        }
        let number = number.filter(|_| count == 1 && self.lots.iter().all(|lot| lot.number != number));
        if let Some(lot) = self.lot_mut(auction).ok().filter(|lot| lot.tag().is_none()) {
            (lot.number, lot.label) = (number, number.is_none().then_some(shown));
        }
    }

    /// Sets or clears a waiting lot's label. Once the lot has started, an order may carry it.
    pub fn set_label(&mut self, auction: &AuctionId, label: Option<String>) -> Result<()> {
        let lot = self.lot_mut(auction)?;
        if lot.label == label {
            return Ok(());
        }
        if !lot.is_waiting() {
            return Err(already_started());
        }
        lot.label = label;
        let shown = lot.shown_number().unwrap_or_default();
        if self.count_items_called(&shown) > 1 {
            return Err(ShowRefusal::LabelTaken(shown).into());
        }
        Ok(())
    }

    /// The number of items that have this label or number.
    #[must_use]
    pub fn count_items_called(&self, shown: &str) -> usize {
        let wanted = shown.to_lowercase();
        let is_superseded = |lot: &Lot| lot.relisted_as.is_some() && lot.sale.is_none();
        let items = self.lots.iter().filter(|lot| !is_superseded(lot));
        let numbers = items.filter_map(Lot::shown_number);
        numbers.filter(|number| number.to_lowercase() == wanted).count()
    }
}

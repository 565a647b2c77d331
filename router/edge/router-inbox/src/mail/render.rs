//! Renders an e-mail as plain text and as HTML, from one list of blocks. A block holds only text, so nothing reaches
//! the HTML unescaped. Mail clients need tables and inline styles.

mod parcel;

use super::{
    format::{date_time, money, one_line, timestamp},
    texts,
};
use crate::links;
use commerce::{
    inbox::{Activity, ActivityKind, NoticeTopic},
    ports::mail::{Language, Locale, Mail, MailContent},
};
use router_site::site::{button_color, shell::escape};
use std::collections::BTreeSet;

/// Further activities are only counted, except receipts. Gmail clips a long message, hiding the unsubscribe link.
const MAX_LISTED: usize = 10;
/// `--brand` of the web app.
const DEFAULT_COLOR: &str = "#5b2bff";
const BODY_STYLE: &str = "margin:0;padding:24px 12px;background:#f4f4f7;color:#16161c;word-break:keep-all;\
    overflow-wrap:anywhere;font:16px/1.5 -apple-system,'Segoe UI',Roboto,'Apple SD Gothic Neo','Malgun Gothic',sans-serif";

pub(super) struct RenderedMail {
    pub(super) subject: String,
    pub(super) text: String,
    pub(super) html: String,
    /// That of the subject's topic.
    pub(super) list: Option<MailingList>,
}

/// A topic, as mail clients see it (RFC 2919, RFC 8058).
pub(super) struct MailingList {
    pub(super) name: String,
    pub(super) unsubscribe_url: String,
}

impl MailingList {
    fn new(topic: NoticeTopic, site_url: &str, token: &str) -> MailingList {
        let name = links::topic_name(topic);
        MailingList {
            unsubscribe_url: format!("{site_url}/api/v1/email/unsubscribe?topic={name}&token={token}"),
            name,
        }
    }
}

enum Style {
    Heading,
    Section,
    Lot,
    Fact,
    Advice,
    Item { photo_url: String, price: String },
    Amount { amount: String, is_total: bool },
    Code,
    Button { url: String },
    Footnote,
    FooterLink { url: String },
}

struct Block(Style, String);

impl Block {
    fn text(&self) -> String {
        match &self.0 {
            Style::Button { url } | Style::FooterLink { url } => format!("{}: {url}\n", self.1),
            Style::Item { price, .. } => format!("- {}: {price}\n", one_line(&self.1)),
            Style::Amount { amount, .. } => format!("{}: {amount}\n", one_line(&self.1)),
            _ => format!("{}\n", one_line(&self.1)),
        }
    }

    fn html(&self, color: &str) -> String {
        let text = escape(&one_line(&self.1));
        let paragraph = |style: &str| format!("<p style=\"{style}\">{text}</p>\n");
        let link = |url: &str, style: &str| format!("<a href=\"{}\" style=\"{style}\">{text}</a>\n", escape(url));
        match &self.0 {
            Style::Heading => format!("<h2 style=\"margin:0 0 12px;font-size:20px;line-height:1.3\">{text}</h2>\n"),
            Style::Section => paragraph("margin:12px 0 4px;padding-top:12px;border-top:1px solid #ddd;font-weight:600"),
            Style::Lot => paragraph("margin:0;font-weight:600"),
            Style::Fact => paragraph("margin:0;color:#55555f"),
            Style::Advice => paragraph("margin:12px 0 0"),
            Style::Item { photo_url, price } => parcel::item_html(photo_url, &text, price),
            Style::Amount { amount, is_total } => parcel::amount_html(&text, amount, *is_total),
            Style::Code => paragraph("margin:0;font-size:32px;font-weight:700;letter-spacing:6px"),
            Style::Button { url } => {
                let shape = "display:inline-block;margin-top:16px;padding:12px 24px;border-radius:24px";
                link(
                    url,
                    &format!("{shape};background:{color};color:#fff;font-weight:600;text-decoration:none"),
                )
            }
            Style::Footnote => paragraph("margin:0 0 8px;font-size:13px;color:#55555f"),
            Style::FooterLink { url } => link(
                url,
                "display:inline-block;margin-right:12px;padding:4px 0;font-size:13px;color:#55555f",
            ),
        }
    }
}

fn lots(activity: &Activity, language: Language) -> String {
    match activity.order.as_ref().map_or(0, |order| order.more_lots) {
        0 => activity.title.clone(),
        more => activity.title.clone() + &texts::AND_MORE.with(language, more),
    }
}

fn activity_card(activity: &Activity, locale: Locale, site_url: &str) -> Vec<Block> {
    let (kind, language) = (activity.shown_kind(), locale.language);
    let amount = activity
        .amount
        .map(|(amount, currency)| texts::AMOUNT.with(language, money(amount, currency)));
    let deadline = activity.due_ms.and_then(|due_ms| date_time(due_ms, locale));
    let deadline = deadline.map(|time| texts::DEADLINE.with(language, time));
    let show = activity.show.as_ref();
    let host = show.map(|show| show.seller_name.clone());
    let start = show.and_then(|show| date_time(show.starts_ms?, locale));
    let url = format!("{site_url}{}", links::path_of(activity));
    let mut blocks = vec![Block(Style::Heading, texts::heading(kind).get(language).into())];
    blocks.extend(match &activity.parcel {
        Some(summary) if kind == ActivityKind::Receipt => parcel::receipt(summary, locale, site_url),
        Some(summary) => parcel::shipment(summary, language, site_url),
        None => vec![
            Block(Style::Lot, lots(activity, language)),
            Block(Style::Fact, host.unwrap_or_default()),
            Block(Style::Fact, start.unwrap_or_default()),
            Block(Style::Fact, amount.unwrap_or_default()),
            Block(Style::Fact, deadline.unwrap_or_default()),
        ],
    });
    if let Some(order) = activity
        .order
        .as_ref()
        .filter(|_| kind == ActivityKind::WithdrawalReceipt)
    {
        let number = commerce::orders::order_number(&order.auction, order.offer);
        let received = timestamp(activity.at_ms, locale).unwrap_or_default();
        blocks.push(Block(Style::Fact, texts::WITHDRAWN_ORDER.with(language, number)));
        blocks.push(Block(Style::Fact, texts::WITHDRAWN_AT.with(language, received)));
    }
    blocks.extend([
        Block(Style::Advice, texts::advice(kind).get(language).into()),
        Block(Style::Button { url }, texts::button(kind).get(language).into()),
    ]);
    blocks.into_iter().filter(|block| !block.1.is_empty()).collect()
}

fn activity_cards(activities: &[Activity], locale: Locale, site_url: &str) -> Vec<Vec<Block>> {
    let listed = activities.iter().enumerate();
    let mut cards: Vec<_> = listed
        .filter(|(at, activity)| *at < MAX_LISTED || activity.kind.is_receipt() || activity.kind.is_security_alert())
        .map(|(_, activity)| activity_card(activity, locale, site_url))
        .collect();
    if activities.len() > cards.len() {
        let (url, more) = (format!("{site_url}{}", links::INBOX), activities.len() - cards.len());
        cards.push(vec![
            Block(Style::Lot, texts::MORE_UPDATES.with(locale.language, more)),
            Block(Style::Button { url }, texts::VIEW_ALL.get(locale.language).into()),
        ]);
    }
    cards
}

/// The site's words come first, so that a title cannot pass for them.
fn subject(activities: &[Activity], language: Language) -> String {
    let Some((first, rest)) = activities.split_first() else {
        return String::new();
    };
    let mut subject = texts::heading(first.shown_kind()).get(language).to_owned();
    if !first.title.is_empty() {
        subject += &format!(": {}", lots(first, language));
    }
    if !rest.is_empty() {
        subject += &texts::MORE_NOTICES.with(language, rest.len());
    }
    one_line(&subject)
}

pub(super) fn render(mail: &Mail, site_url: &str) -> RenderedMail {
    let (language, name) = (mail.locale.language, &mail.brand.name);
    let (subject, cards, footer, list) = match &mail.content {
        MailContent::Code(code) => {
            let heading = texts::CODE_HEADING.get(language);
            let card = vec![
                Block(Style::Heading, heading.into()),
                Block(Style::Code, code.clone()),
                Block(Style::Advice, texts::CODE_ADVICE.get(language).into()),
            ];
            let footer = vec![Block(Style::Footnote, texts::CODE_REASON.with(language, name))];
            (heading.to_owned(), vec![card], footer, None)
        }
        MailContent::Activities {
            activities,
            unsubscribe_token,
        } => {
            let list_of = |topic| MailingList::new(topic, site_url, unsubscribe_token);
            let link = |url, label: texts::Text| Block(Style::FooterLink { url }, label.get(language).into());
            let mut footer = vec![
                Block(Style::Footnote, texts::REASON.with(language, name)),
                link(format!("{site_url}{}", links::EMAIL_SETTINGS), texts::SETTINGS),
            ];
            for topic in BTreeSet::from_iter(activities.iter().map(Activity::topic)) {
                footer.push(link(list_of(topic).unsubscribe_url, texts::unsubscribe(topic)));
            }
            let list = activities.first().map(|activity| list_of(activity.topic()));
            let cards = activity_cards(activities, mail.locale, site_url);
            (subject(activities, language), cards, footer, list)
        }
    };
    let sections = cards.iter().chain([&footer]);
    let sections: Vec<String> = sections
        .map(|blocks| blocks.iter().map(Block::text).collect())
        .collect();
    RenderedMail {
        text: sections.join("\n"),
        html: html(mail, site_url, &subject, &cards, &footer),
        subject,
        list,
    }
}

fn html(mail: &Mail, site_url: &str, subject: &str, cards: &[Vec<Block>], footer: &[Block]) -> String {
    let color = mail.brand.accent.as_deref().and_then(button_color);
    let color = color.as_deref().unwrap_or(DEFAULT_COLOR);
    let row = |blocks: &[Block], style: &str| {
        let content: String = blocks.iter().map(|block| block.html(color)).collect();
        format!("<tr><td style=\"{style}\">\n{content}</td></tr>\n")
    };
    let card = |blocks: &Vec<Block>| row(blocks, "padding:24px;background:#fff;border-radius:16px");
    let rows: String = cards
        .iter()
        .map(card)
        .chain([row(footer, "padding:8px 24px")])
        .collect();
    let logo = mail.brand.logo.as_ref().map_or_else(String::new, |id| {
        let url = escape(&format!("{site_url}/api/v1/site/logos/{id}"));
        format!("<img src=\"{url}\" alt=\"\" height=\"32\" style=\"margin-right:8px;vertical-align:middle\">")
    });
    let (language, title) = (serde_json::json!(mail.locale.language), escape(subject));
    let name = escape(&one_line(&mail.brand.name));
    format!(
        "<!doctype html>\n<html lang={language}><head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width,initial-scale=1\"><title>{title}</title></head>\n\
         <body style=\"{BODY_STYLE}\"><div role=\"main\">\n\
         <table role=\"presentation\" align=\"center\" style=\"width:100%;max-width:560px;border-spacing:0 12px\">\n\
         <tr><td style=\"padding:0 24px\"><h1 style=\"margin:0;font-size:20px\">{logo}{name}</h1></td></tr>\n\
         {rows}</table></div></body></html>\n"
    )
}

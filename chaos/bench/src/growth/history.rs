//! The seeded plan of a year's sales: who sells what to whom, and when.
//!
//! A seed determines the sales, half with English titles and half with Korean ones. Each is paid and shipped. One of 20
//! sellers makes a tenth of them, and those deliveries stay unconfirmed. 100 regulars buy five lots in nine, and there
//! is an occasional buyer for every five sales. Each buyer follows a seller, and half subscribe to push notifications
//! at a loopback endpoint. Members who never buy bring the accounts to one for two sales. Lots have one bid, and no
//! media or chat.

use client::SeededRng;

pub(super) const MONTHS: usize = 12;
/// Accounts are numbered: first the sellers, then the regular buyers, then the occasional ones.
pub(super) const SELLERS: usize = 20;
pub(super) const REGULARS: usize = 100;
pub(super) const LARGE_SELLER: usize = 0;
pub(super) const BEST_BUYER: usize = SELLERS;
const SALES_PER_OCCASIONAL_BUYER: usize = 5;
const SALES_PER_ACCOUNT: usize = 2;

/// No other title has its rare words.
const OLDEST_TITLE: &str = "Vintage brass astrolabe 조선 혼천의";
/// A title takes one word of each row.
const ENGLISH: [&str; 5] = [
    "Vintage Vintage Rare Restored Handmade Signed",
    "Japanese Danish Italian French German Korean Swiss",
    "black silver walnut leather ceramic brass linen green",
    "camera jacket teapot sneakers turntable watch lamp poster chair guitar vase handbag",
    "boxed mint used unworn serviced complete",
];
const KOREAN: [&str; 5] = [
    "빈티지 빈티지 한정판 수제 희귀 미개봉",
    "일본 덴마크 이탈리아 프랑스 독일 국산",
    "검정 은색 원목 가죽 도자기 황동",
    "필름카메라 재킷 찻주전자 운동화 턴테이블 손목시계 조명 포토카드 의자 달항아리",
    "풀박스 새상품 중고 정품 무료배송",
];

#[derive(PartialEq, Debug)]
pub(super) struct Sale {
    pub(super) lot: String,
    pub(super) title: String,
    pub(super) tracking: String,
    pub(super) month: usize,
    pub(super) seller: usize,
    pub(super) buyer: usize,
    pub(super) price: u64,
    pub(super) is_rated: bool,
}

/// Members who never buy make the number proportional to the sales, from 400 sales on.
pub(super) fn account_count(sales: usize) -> usize {
    active_accounts(sales).max(sales / SALES_PER_ACCOUNT)
}

/// The number of sellers and buyers.
pub(super) fn active_accounts(sales: usize) -> usize {
    SELLERS + REGULARS + sales.div_ceil(SALES_PER_OCCASIONAL_BUYER)
}

pub(super) fn account_name(account: usize) -> String {
    let role = if account < SELLERS { "shop" } else { "buyer" };
    format!("{role}{account}")
}

/// The age of a month's sales. The unconfirmed deliveries of the last month are still open.
pub(super) fn days_ago(month: usize) -> usize {
    2 + 33 * (MONTHS - 1 - month)
}

fn title(rng: &mut SeededRng) -> String {
    let rows = if rng.chance(50) { ENGLISH } else { KOREAN };
    let words = rows.map(|row| {
        let choices: Vec<&str> = row.split(' ').collect();
        choices[rng.below(choices.len() as u64) as usize]
    });
    format!("{} {} M{}", words.join(" "), 1950 + rng.below(75), rng.below(10_000))
}

/// The sales, oldest first. The first is the large seller's, to the best buyer.
pub(super) fn plan(seed: u64, sales: usize) -> Vec<Sale> {
    let mut rng = SeededRng::new(seed);
    let occasional = sales.div_ceil(SALES_PER_OCCASIONAL_BUYER) as u64;
    let sale = |n: usize| Sale {
        lot: format!("lot-{n}"),
        title: if n == 0 { OLDEST_TITLE.into() } else { title(&mut rng) },
        tracking: format!("6889{n:09}"),
        month: n * MONTHS / sales,
        seller: match n % 10 {
            0 => LARGE_SELLER,
            _ => 1 + rng.below(SELLERS as u64 - 1) as usize,
        },
        buyer: match n % 9 {
            0 => BEST_BUYER,
            1..=4 => SELLERS + rng.below(REGULARS as u64) as usize,
            _ => SELLERS + REGULARS + rng.below(occasional) as usize,
        },
        price: 1_000 * (1 + rng.below(50)),
        is_rated: rng.chance(30),
    };
    (0..sales).map(sale).collect()
}

/// Sales that follow the year, and are the same on a site of any size.
pub(super) fn later_sales(count: usize) -> Vec<Sale> {
    let mut sales = plan(0, count);
    for (n, sale) in sales.iter_mut().enumerate() {
        // Generated ids do not sort after the existing ones, so neither do these.
        sale.lot = format!("lot-{}-later", n * 7_919 % 10_007);
        sale.tracking = format!("7889{n:09}");
    }
    sales
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_determines_a_year_of_sales_between_existing_accounts() {
        let sales = plan(1, 120);
        assert_eq!(sales, plan(1, 120));
        assert_ne!(sales, plan(2, 120));
        assert_eq!(days_ago(sales[0].month), 365);
        assert_eq!(days_ago(sales[119].month), 2);
        assert_eq!(sales.iter().filter(|sale| sale.seller == LARGE_SELLER).count(), 12);
        assert_eq!(sales.iter().filter(|sale| sale.title.contains("astrolabe")).count(), 1);
        for sale in sales {
            assert!(sale.seller < SELLERS && (SELLERS..account_count(120)).contains(&sale.buyer));
        }
    }
}

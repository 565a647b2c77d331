//! Names and types from earlier releases that keep existing code compiling. Each is re-exported at its released path.
//!
//! Enums and traits are re-exported under their old names instead of aliased, because a type alias can neither name a
//! trait nor be the source of `use Enum::Variant`. The compiler does not report uses of those names as deprecated.
#![allow(deprecated)]

pub(crate) mod auction;
pub(crate) mod show;

use crate::{
    api::{Api, ApiError, ChatSettings, ModerationAction, MyAuction, Order, OrderAction},
    bidders::{BidderStatus, Bidders},
    wire::{Page, Verdict},
};

/// Declares a deprecated alias for each renamed type.
macro_rules! aliases {
    ($($old:ident = $new:ty;)+) => {$(
        #[doc = concat!("The old name of [`", stringify!($new), "`].")]
        #[deprecated = "renamed: use the type that this alias refers to"]
        pub type $old = $new;
    )+};
}

/// Declares a deprecated method that forwards to each renamed one.
macro_rules! forward {
    ($($old:ident => $new:ident($($argument:ident: $type:ty),*) -> $output:ty;)+) => {$(
        #[doc = concat!("The old name of [`Api::", stringify!($new), "`].")]
        #[deprecated = "renamed: see the documentation for the new name"]
        pub async fn $old(&self, $($argument: $type),*) -> Result<$output, ApiError> {
            self.$new($($argument),*).await
        }
    )+};
}

impl Api {
    forward! {
        ask_in => request_approval(id: &str) -> Bidders;
        bid_since => retry_bid(id: &str, amount: u64, key: &str, sent: Option<u64>) -> Verdict;
        chat_rules => chat_settings(id: &str) -> ChatSettings;
        mine => my_auctions(what: &str, cursor: Option<&str>) -> Page<MyAuction>;
        order_chat => moderate_chat(id: &str, action: &ModerationAction) -> ChatSettings;
        stand => set_bidder_status(id: &str, who: &str, status: &BidderStatus) -> Bidders;
        take_order => advance_order(id: &str, action: &OrderAction) -> Order;
        with_key => with_refresh_token(key: &str) -> Api;
    }
}

pub(crate) mod api {
    #[doc(hidden)]
    pub use crate::api::{ModerationAction as ChatOrder, OrderAction as OrderStep};
    aliases! {
        Found = crate::api::SearchResult;
        House = crate::api::ChatSettings;
        Mine = crate::api::MyAuction;
        Silenced = crate::api::MutedUser;
    }
}

pub(crate) mod bidders {
    #[doc(hidden)]
    pub use crate::bidders::BidderStatus as Standing;
}

pub(crate) mod bots {
    aliases! {
        Seen = crate::bots::AuctionTracker;
    }
}

pub(crate) mod clock {
    #[doc(hidden)]
    pub use crate::clock::CountdownDisplay as Shown;
}

#[cfg(feature = "media")]
pub(crate) mod media {
    #[doc(hidden)]
    pub use crate::media::Signaling as Signal;
    aliases! {
        HttpSignal = crate::media::HttpSignaling;
        OnPicture = crate::media::OnFrame;
        Picture = crate::media::VideoFrame;
        Seen = crate::media::ViewerStats;
    }
}

#[cfg(feature = "media")]
pub(crate) mod vp8 {
    aliases! {
        Whole = crate::media::vp8::CompleteFrame;
    }
}

pub(crate) mod socket {
    #[doc(hidden)]
    pub use crate::socket::SocketEvent as Notice;
    aliases! {
        Notices = crate::socket::SocketEvents;
    }
}

pub(crate) mod wire {
    aliases! {
        ChatLine = crate::wire::ChatMessage;
        ClusterBehind = crate::wire::ClusterBacklog;
        StreamAt = crate::wire::StreamLocation;
    }
}

//! Applies a seller's lists in the chats whose leader lacks them.
//!
//! A closed room takes no changes. A show's lot inherits only the bars, because its audience uses the show's chat.

use auction::{AuctionId, Id, Phase, Reason, Rights};
use commerce_core::{
    context::Context,
    seller_moderation::{self, ListEntry},
};
use commerce_types::ids::RoomId;
use router_auth::{User, text::CleanText};
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::{ChatMessage, Freshness},
};
use router_ephemeral::chat::word_filter::WordFilter;
use router_live::{ports::ChatPolicy, room::Rooms};
use router_users::vetting::seller_lists::SellerListCache;
use std::sync::Arc;

/// One edge's view of the sellers' lists.
pub struct SellerScreen {
    rooms: Arc<Rooms>,
    pub(super) commerce: Arc<Context>,
    pub(super) lists: SellerListCache,
    words: WordFilter,
}

/// `None` if the room cannot be read, which the request to its leader then reports.
async fn seller_of(rooms: &Rooms, auction: &AuctionId) -> Option<Id> {
    if let Some(seller) = rooms.get(auction).and_then(|room| room.seller()) {
        return Some(seller);
    }
    let view = Box::pin(rooms.routes.find(auction, Freshness::AtLeast(0))).await;
    view.ok().map(|view| view.definition.seller)
}

fn is_room_moderator(rooms: &Rooms, auction: &AuctionId, user: &Id) -> bool {
    rooms.get(auction).is_some_and(|room| room.is_chat_moderator(user))
}

fn is_staff(user: &User) -> bool {
    user.rights.has(Rights::MODERATOR) || user.rights.has(Rights::OPERATOR)
}

impl SellerScreen {
    pub fn new(rooms: Arc<Rooms>, commerce: Arc<Context>) -> SellerScreen {
        SellerScreen {
            rooms,
            commerce,
            lists: SellerListCache::default(),
            words: WordFilter::new([]),
        }
    }

    /// Records an appointment in one room, so that the moderator's erasure ends it.
    #[erased::boxed]
    pub(super) async fn record_appointment(
        &self,
        auction: &AuctionId,
        by: &User,
        moderator: &Id,
    ) -> Result<(), Problem> {
        let seller = self
            .rooms
            .routes
            .find(auction, Freshness::AtLeast(0))
            .await?
            .definition
            .seller;
        // The leader rejects anyone else's command.
        if by.id == seller || is_staff(by) {
            seller_moderation::record_appointment(&self.commerce, &seller, moderator).await?;
        }
        Ok(())
    }

    /// Before `user` moderates: appoints a seller's moderator in a lot, and refuses a dismissed one in a closed room.
    #[erased::boxed]
    pub(super) async fn check_moderator(&self, auction: &AuctionId, user: &User) -> Result<(), Problem> {
        let rooms = &self.rooms;
        if is_staff(user) {
            return Ok(());
        }
        let Some(seller) = seller_of(rooms, auction).await.filter(|seller| *seller != user.id) else {
            return Ok(());
        };
        let lists = self.lists.get(&self.commerce, &seller).await;
        if lists.dismissed.contains(&user.id) {
            let view = rooms.routes.find(auction, Freshness::AtLeast(0)).await?;
            if matches!(view.phase, Phase::Closed(_)) {
                return Err(Problem::reason(Reason::Auth));
            }
        }
        let has_copy = matches!(RoomId::of(auction), RoomId::Show(_)) || is_room_moderator(rooms, auction, &user.id);
        if !has_copy && lists.moderators.contains(&user.id) {
            let entry = ListEntry::Moderator(user.id.clone());
            seller_moderation::copy_entry(&self.commerce, &seller, auction, entry).await?;
        }
        Ok(())
    }
}

#[erased::boxed]
impl ChatPolicy for SellerScreen {
    fn site_name(&self) -> String {
        self.commerce.site.get().unwrap_or_default().settings.name.clone()
    }

    /// The codes are those of the leader's own check.
    async fn check(&self, auction: &AuctionId, message: &ChatMessage) -> Result<(), Problem> {
        let (rooms, sender) = (&self.rooms, &message.from);
        let Some(seller) = seller_of(rooms, auction).await.filter(|seller| seller != sender) else {
            return Ok(());
        };
        let lists = self.lists.get(&self.commerce, &seller).await;
        if lists.barred.contains(sender) {
            return Err(Problem::edge(EdgeCode::Muted));
        }
        let is_exempt = lists.moderators.contains(sender) || is_room_moderator(rooms, auction, sender);
        if is_exempt || lists.words.is_empty() {
            return Ok(());
        }
        if self.words.refuses_name(&lists.words, &CleanText::new(&message.name)) {
            return Err(Problem::edge(EdgeCode::BannedName));
        }
        if self.words.refuses(&lists.words, &CleanText::new(&message.text)) {
            return Err(Problem::edge(EdgeCode::BannedWord));
        }
        Ok(())
    }
}

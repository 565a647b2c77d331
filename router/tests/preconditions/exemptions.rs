//! The writes that have no case. Each row is a reason, and the ids of the operations to which it applies.

type Rows = &'static [(&'static str, &'static str)];

pub(super) fn ids(rows: Rows) -> impl Iterator<Item = &'static str> {
    rows.iter().flat_map(|(_, ids)| ids.split_whitespace())
}

/// They take `If-Match`, and need another crate's fixtures.
pub(super) const TESTED_BY_THEIR_CRATES: Rows = &[
    ("`http_semantics`", "putAuction deleteAuction"),
    ("`router-shows`", "putShow putShowLots putShowLotLabel"),
    ("`router-media`", "putAuctionMedia patchMedia"),
    ("`router-orders`", "putOrderChargebacksStatement"),
    ("`router-auctions`", "deleteAdminBidderStrikes"),
];

pub(super) const NEED_NO_TAG: Rows = &[
    (
        "It creates or adds something, and replaces nothing.",
        "postAuctions postShows postShowLots postShowLotBatches postShowLotRelist postShowRehearsal postAuctionMedia
         postAuctionBidders postOrderMessages postOrderProblems postReports postAdminTokens postAdminBankFiles
         postAdminBankRestoreFiles postMeGuests postMeIdentities postMeIdentitiesTicket postAdminNodes",
    ),
    (
        "It names the amount, revision or offer that its caller saw, and fails if that has changed.",
        "postAuctionBids putAuctionPreBid postOrderOffers postAdminOrderMarkPaid postAdminOrderMarkRefunded
         postAdminSitePreset postMeConsents postShowNext postAdminUserPayoutAccountReset
         deleteAuctionBidderBids postAdminBankRestoreConfirm",
    ),
    (
        "It is one step of a state machine, which refuses it in any other state.",
        "postAuctionStart postAuctionSchedule postAuctionPause postAuctionResume postAuctionExtend postAuctionCancel
         postShowEnd postShowLotStart postShowLotStartWith postShowLotSkip postShowLotRequeue postAdminBankFileCancel
         postAdminBankFileImport postAdminBankFileResults postAdminMediaJobRetry postMeEmailVerification",
    ),
    (
        "It sets or removes the one entry that it names, and leaves the rest as it is.",
        "putAuctionBidder putShowBidder postAuctionChatModeration postShowChatModeration postSellerModeration
         putAdminGuestBan deleteAdminGuestBan putMeFollowing deleteMeFollowing putMeReminder deleteMeReminder
         putMeSavedShow deleteMeSavedShow putMeAuction putMePush postMeActivityRead putOrderMessagesRead
         postMeEmailPreferences postEmailUnsubscribe deleteAuctionPreBid deleteAuctionMedia deleteShowLot
         postShowLotRemovals deleteAdminToken deleteMeIdentitie postAuctionChatRemovals postAdminChatRemovals
         postAdminChatWipes",
    ),
    (
        "It replaces or removes a whole value, and sends back nothing that a form has read.",
        "putAdminSiteLogo deleteAdminSiteLogo putMeImage deleteMeImage deleteAdminUserImages deleteMeWalletCard
         postMeEmailAddress deleteMeEmailAddress postAuctionStreamKey postShowStreamKey
         deleteMe",
    ),
    (
        "It opens or ends a session, a broadcast, an upload or a provider's page.",
        "postAuthGuest postAuthRefresh postAuthSignOut postGatewayAuthorize postWhip postWhep deleteMedia putMediaLayer
         postUpload patchUpload deleteUpload postUploadPresign postMeWalletCardSetup postMePayoutAccountOnboarding
         postMePayoutAccountDashboard postAuthGuestCookie putAuthGuestCookie postAuctionStreamStop
         postAuctionStreamAllowKeys postMeDebtPayment",
    ),
    (
        "Another system reports an event.",
        "postPaymentsStripeWebhook postPaymentWebhook postPaymentForms postAdminEmailFeedback",
    ),
    (
        "It is a command for the cluster, which checks it against its current state.",
        "postAdminChanges postAdminConsistencyRepair postAdminDemoKill postAdminDemoRush postAdminNodeStart
         postAdminNodeStop postAdminShardLeader postAdminShardRestore postAdminShardUnsafeRecover postAdminStopWaiting
         postAdminWebhooksReplay",
    ),
];

/// What the entries of the other audited writes with a body record.
pub(super) const AUDIT_ENTRIES: Rows = &[
    (
        "The amount and the reference.",
        "postAdminOrderMarkPaid postAdminOrderMarkRefunded",
    ),
    ("The file and its total.", "postAdminBankFiles postAdminBankFileCancel"),
    (
        "The numbers of transfers, and their results.",
        "postAdminBankFileImport postAdminBankFileResults postAdminBankRestoreFiles postAdminBankRestoreConfirm",
    ),
    ("The old and the new value of each setting.", "postAdminSitePreset"),
    ("The token's name and scopes.", "postAdminTokens"),
    (
        "The subject, and the reason if there is one. Nothing else is decided.",
        "putAdminSiteLogo putAdminGuestBan postAdminUserPayoutAccountReset postAdminChatRemovals postAdminChatWipes
         postAuctionChatRemovals postAdminWebhooksReplay postAdminEmailFeedback",
    ),
];

//! The priority classes of work.

/// A priority class, from the highest to the lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A seller's or an operator's command.
    Command,
    /// A bid.
    Bid,
    /// A step of an order in progress.
    Order,
    /// A read.
    Read,
    /// The start of a page load: its HTML, or its WebSocket with the first join.
    Join,
    /// A new listing, an upload or a bulk export.
    Listing,
    /// Work that no user waits for.
    Background,
}

impl Class {
    /// Every class, from the highest priority to the lowest.
    pub const ALL: [Class; 7] = [
        Class::Command,
        Class::Bid,
        Class::Order,
        Class::Read,
        Class::Join,
        Class::Listing,
        Class::Background,
    ];

    /// The name in metrics, in the activity API and in gRPC metadata.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Class::Command => "command",
            Class::Bid => "bid",
            Class::Order => "order",
            Class::Read => "read",
            Class::Join => "join",
            Class::Listing => "listing",
            Class::Background => "background",
        }
    }

    /// The inverse of [`Class::name`].
    #[must_use]
    pub fn parse(name: &str) -> Option<Class> {
        Class::ALL.into_iter().find(|class| class.name() == name)
    }
}

//! The text of an audit entry. Entries are permanent and are read by people, so they must not depend on Rust's names.

use api::ModerationAction;
use auction::AuctionId;
use std::fmt;

/// What an actor did, in the past tense and without the subject: "Banned user m-1". Only [`sentence!`](crate::sentence)
/// should build one. It must not quote an address or a secret.
#[derive(Clone)]
pub struct Sentence(String);

impl Sentence {
    #[doc(hidden)]
    pub fn from_macro(text: fmt::Arguments<'_>) -> Sentence {
        Sentence(text.to_string())
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Builds a [`Sentence`] like `format!`, except that `Debug` output does not compile: each argument is reduced to
/// `Display`, and `concat!` disables the capture of variables.
#[macro_export]
macro_rules! sentence {
    ($template:literal $(, $argument:expr)* $(,)?) => {{
        // The block drops the arguments, which are not `Send`, before the caller's next `await`.
        $crate::audit_text::Sentence::from_macro(
            format_args!(concat!("", $template) $(, &$argument as &dyn ::std::fmt::Display)*)
        )
    }};
}

/// Describes a moderation action in a room's chat.
pub fn moderation(action: &ModerationAction, room: &AuctionId) -> Sentence {
    let what = match action {
        ModerationAction::Slow { s: 0 } => sentence!("Turned off slow mode"),
        ModerationAction::Slow { s } => sentence!("Set slow mode to {} s", s),
        ModerationAction::Mute { who, minutes: 0 } => sentence!("Unmuted user {}", who),
        ModerationAction::Mute { who, minutes } => sentence!("Muted user {} for {} min", who, minutes),
        ModerationAction::Moderator { who, is: true } => sentence!("Made user {} a moderator", who),
        ModerationAction::Moderator { who, is: false } => sentence!("Removed user {} as a moderator", who),
        ModerationAction::Pin { text } if text.is_empty() => sentence!("Removed the pinned message"),
        ModerationAction::Pin { text } => sentence!("Pinned “{}”", text),
        ModerationAction::Delete { chat_epoch, cseq } => sentence!("Deleted message {}/{}", chat_epoch, cseq),
        ModerationAction::BanWord { word, is: true } => sentence!("Banned the word “{}”", word),
        ModerationAction::BanWord { word, is: false } => sentence!("Allowed the word “{}”", word),
        ModerationAction::Announce { text } => sentence!("Announced “{}”", text),
    };
    sentence!("{} in the chat of {}", what, room)
}

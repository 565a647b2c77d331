//! `rushroom-history/1`: what a run under test writes down, as types; reading many files as one, writing one.
//!
//! JSON Lines, an object a line; what doesn't apply is absent. Times are ns of the harness's CLOCK_MONOTONIC. The
//! format is described in `docs/history-format.md`. What is called *ours* was added later, is optional, and means
//! nothing to a reader that doesn't know it. A record remembers where it stands (file and line), because a violation is
//! only worth something together with the lines that show it.
//!
//! Deliberately absent: meaning. `book` relates records to each other, `check` judges them.

use serde::{Deserialize, Serialize};
use std::{io::Write, path::Path};

/// Nanoseconds of the harness's CLOCK_MONOTONIC.
pub type Nanos = i64;

/// The first line: what ran, by which rule.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Meta {
    /// 1.
    pub format: u32,
    /// Names the run.
    pub run: String,
    /// Of the build that ran.
    pub commit: String,
    /// What kind of run; `smoke` is excused from the counts that C13 asks for.
    pub profile: String,
    /// Of people and faults.
    pub seed: u64,
    /// Ids of the nodes at the start.
    pub nodes: Vec<u64>,
    /// Replicas of a shard.
    pub replicas: u64,
    /// Of every auction, minor units.
    pub start_price: u64,
    /// The one increment, minor units.
    pub min_inc: u64,
    /// A cut leaves at least this, if that much was left.
    pub floor_ms: u64,
    /// How much of the time left a raise by the whole price cuts, ppm: `cut = min(cap_ppm, k_ppm * raise / max(price, 1))`.
    pub k_ppm: u64,
    /// The largest share that one bid cuts, ppm.
    pub cap_ppm: u64,
    /// What a clock may fall by unseen: its longest hold and its grace.
    pub eps_ms: u64,
    /// `stop`: an outage gives bidders their time back.
    pub clock_policy: String,
    /// Events that are kept for who comes back.
    pub window: u64,
    /// Ours: a definite answer must come at least this often while someone waits (C12); absent: only measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rto_max_ms: Option<u64>,
    /// Ours: a bid beside a storm on another auction of its shard is answered within this (C14); absent: only measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbour_max_ms: Option<u64>,
    /// Ours: a viewer's picture may stand still this long (C12); absent: only measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frozen_max_ms: Option<u64>,
    /// Ours: a seller whose node died must be taken in by another within this (C12); absent: only measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub republish_max_ms: Option<u64>,
    /// Ours: viewers of events that the run had, whether they were let in or not (C10).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub viewers: Option<u64>,
    /// Ours: viewers of video that the run had, whether they saw anything or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub video_viewers: Option<u64>,
    /// Ours: for how long an id's refusal is remembered, ms of its shard's clock (C5); absent: not judged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusals_ms: Option<u64>,
    /// Ours: what the checks said of a run with a planted bug (`failed`, as it must).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<String>,
}

/// An operation begins.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Inv {
    /// Just before the first byte is sent.
    pub t: Nanos,
    /// Who: a client that does one thing after the other.
    pub p: u64,
    /// Names the operation; a second try is another one.
    pub op: u64,
    /// `bid`, `read`, `create`, `open`, `admin` or `chat`.
    pub f: String,
    /// The auction.
    pub a: String,
    /// A bid's id: the same at each try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idem: Option<String>,
    /// Whose bid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bidder: Option<String>,
    /// Of a bid, minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amt: Option<u64>,
    /// What else it says, if it is no bid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arg: Option<String>,
    /// Where it enters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// Ours: the stamp before which its id was surely not sent, as the command itself says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent: Option<u64>,
}

/// An operation ends.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ret {
    /// Just after the whole answer was read.
    pub t: Nanos,
    /// Whose.
    pub p: u64,
    /// Of which operation.
    pub op: u64,
    /// `ok`: committed; `fail`: certainly never applied; `unk`: nobody can say.
    pub st: String,
    /// The version that it made, was judged at, or shows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seq: Option<u64>,
    /// The price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hi: Option<u64>,
    /// Who leads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ldr: Option<String>,
    /// The auction's phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ph: Option<String>,
    /// The stamp, ms of the shard's clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ct: Option<u64>,
    /// The deadline after it, on the same clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dl: Option<u64>,
    /// Hash of that version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub h: Option<String>,
    /// Who answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// That leader's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The id was judged before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dup: bool,
    /// Why not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// A viewer got an event, a snapshot or a line of chat.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Evt {
    /// Just after it was read.
    pub t: Nanos,
    /// The viewer.
    pub p: u64,
    /// On which connection.
    pub sub: u64,
    /// The auction.
    pub a: String,
    /// The version that it made, or that a snapshot shows.
    pub seq: u64,
    /// `open`, `bid`, `pause`, `resume`, `extend`, `held`, `close`, `snap` or `chat`.
    pub ty: String,
    /// Hash of that version.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub h: String,
    /// Of a bid; the final price of a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amt: Option<u64>,
    /// Of a bid; the winner of a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bidder: Option<String>,
    /// The stamp, ms of the shard's clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ct: Option<u64>,
    /// The deadline after it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dl: Option<u64>,
    /// Ours, for `held`: how long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dms: Option<u64>,
    /// Of chat: its leader's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat_epoch: Option<u64>,
    /// Of chat: its place in that epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cseq: Option<u64>,
    /// Of chat: the line's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idem: Option<String>,
}

/// A viewer's connection to an auction opens or closes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sub {
    /// When.
    pub t: Nanos,
    /// The viewer.
    pub p: u64,
    /// Names the connection.
    pub sub: u64,
    /// The auction.
    pub a: String,
    /// `open` or `close`.
    pub ev: String,
    /// The last version that the viewer has; 0 at first.
    pub from: u64,
    /// To which node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
}

/// One event of one auction in one replica's final log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Log {
    /// Whose.
    pub node: u64,
    /// Of which shard.
    pub shard: u32,
    /// The auction.
    pub a: String,
    /// 1, 2, 3 …: the same at every replica.
    pub seq: u64,
    /// As in [`Evt`].
    pub ty: String,
    /// The command's id, or nothing.
    pub idem: String,
    /// Of a bid; the winner of a close.
    pub bidder: String,
    /// Of a bid; the final price of a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amt: Option<u64>,
    /// When it happened, on the shard's clock, ms; never falls within an auction.
    pub ct: u64,
    /// The deadline after it; of a close, the one that it closes.
    pub dl: u64,
    /// Of a pause, an extension or a hold: how long, ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dms: Option<u64>,
    /// SHA-256 over the hash before it and the fields that bind it.
    pub h: String,
    /// Of its log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// Of its log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// Of a line of chat: its leader's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat_epoch: Option<u64>,
    /// Of a line of chat: its place in that epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cseq: Option<u64>,
}

/// A fault starts or stops.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Nem {
    /// When.
    pub t: Nanos,
    /// Names the fault.
    pub id: u64,
    /// `start` or `stop`.
    pub ev: String,
    /// What it is.
    pub f: String,
    /// The nodes that it hits.
    pub tgt: Vec<u64>,
    /// Its particulars.
    pub d: serde_json::Value,
    /// `installed`, `skipped`, or `indeterminate`.
    pub eff: String,
}

/// What a replica is, as it says.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    /// When it was heard.
    pub t: Nanos,
    /// Who says so.
    pub node: u64,
    /// Of which shard.
    pub shard: u32,
    /// `leader`, `follower` …
    pub role: String,
    /// In which term.
    pub term: u64,
    /// How far its log is applied.
    pub applied: u64,
}

/// A viewer decoded a frame.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Med {
    /// When it was whole.
    pub t: Nanos,
    /// The viewer.
    pub p: u64,
    /// The auction.
    pub a: String,
    /// The picture's number.
    pub n: u64,
    /// When it was sent, on the same clock.
    pub src_t: Nanos,
    /// Who served it.
    pub node: u64,
}

/// A leader's clock stood.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Held {
    /// When it went on.
    pub t: Nanos,
    /// The leader.
    pub node: u64,
    /// Of which shard.
    pub shard: u32,
    /// How long, ms.
    pub dms: u64,
}

/// Ours: an auction whose lane was behind when an office of its shard was taken, as a replica has it from the log. In that
/// office's grace its bids are stamped from `ct` on, while the clock reads `base`; nothing else in a history tells.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Behind {
    /// When the harness saw it.
    pub t: Nanos,
    /// Whose log says so.
    pub node: u64,
    /// Of which shard.
    pub shard: u32,
    /// The office's.
    pub term: u64,
    /// Which office of that term.
    pub turn: u32,
    /// Where the office's clock stood until the end of its grace.
    pub base: u64,
    /// The auction.
    pub a: String,
    /// The auction's watermark, below `base`.
    pub ct: u64,
    /// The auction's version when the office was taken.
    pub seq: u64,
}

/// The last line.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct End {
    /// When.
    pub t: Nanos,
    /// Operations that there were.
    pub ops: u64,
    /// No fault was left.
    pub healed: bool,
}

/// One line.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "k", rename_all = "lowercase")]
pub enum Record {
    /// See [`Meta`].
    Meta(Meta),
    /// See [`Inv`].
    Inv(Inv),
    /// See [`Ret`].
    Ret(Ret),
    /// See [`Evt`].
    Evt(Evt),
    /// See [`Sub`].
    Sub(Sub),
    /// See [`Log`].
    Log(Log),
    /// See [`Nem`].
    Nem(Nem),
    /// See [`Role`].
    Role(Role),
    /// See [`Med`].
    Med(Med),
    /// See [`Held`].
    Held(Held),
    /// See [`Behind`].
    Behind(Behind),
    /// See [`End`].
    End(End),
}

/// Where a record stands: (file, line), from 0 and 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// From 0, in the order read.
    pub file: u32,
    /// From 1.
    pub line: u32,
}

/// A record and where it stands.
#[derive(Clone, Debug)]
pub struct At<T> {
    /// Where it stands.
    pub place: Place,
    /// What it says.
    pub is: T,
}

/// Everything that was read.
#[derive(Debug, Default)]
pub struct History {
    names: Vec<String>,
    texts: Vec<String>,
    /// Start of each line in its text, per file: a violation shows its lines without a second copy of them.
    starts: Vec<Vec<usize>>,
    /// In the order of their files.
    pub records: Vec<At<Record>>,
    /// Lines that are no record: (where, why).
    pub broken: Vec<(Place, String)>,
}

impl History {
    /// Reads files as one history.
    pub fn read<P: AsRef<Path>>(paths: &[P]) -> std::io::Result<History> {
        let mut history = History::default();
        for path in paths {
            let name = path.as_ref().display().to_string();
            let text = std::fs::read_to_string(path)
                .map_err(|error| std::io::Error::new(error.kind(), format!("reading {name}: {error}")))?;
            history.add(&name, text);
        }
        Ok(history)
    }

    /// A history of records that were never a file: how the checkers are proven.
    pub fn of(records: &[Record]) -> History {
        let mut text = String::new();
        for record in records {
            text.push_str(&serde_json::to_string(record).unwrap_or_default());
            text.push('\n');
        }
        let mut history = History::default();
        history.add("generated", text);
        history
    }

    fn add(&mut self, name: &str, text: String) {
        let file = self.texts.len() as u32;
        let mut starts = Vec::new();
        let mut start = 0;
        for (n, line) in text.split_inclusive('\n').enumerate() {
            starts.push(start);
            start += line.len();
            let place = Place {
                file,
                line: n as u32 + 1,
            };
            match line.trim() {
                "" => {}
                line => match serde_json::from_str(line) {
                    Ok(is) => self.records.push(At { place, is }),
                    Err(error) => self.broken.push((place, error.to_string())),
                },
            }
        }
        self.names.push(name.into());
        self.texts.push(text);
        self.starts.push(starts);
    }

    /// A line as it stands in its file, with its address.
    pub fn show(&self, place: Place) -> String {
        let (file, n) = (place.file as usize, place.line as usize - 1);
        let line = self.starts.get(file).and_then(|starts| {
            let (from, text) = (*starts.get(n)?, &self.texts[file]);
            let to = starts.get(n + 1).copied().unwrap_or(text.len());
            Some(text[from..to].trim_end())
        });
        let name = self.names.get(file).map_or("?", String::as_str);
        format!("{name}:{}: {}", place.line, line.unwrap_or("?"))
    }
}

/// Writes a history, line by line.
pub struct Writer {
    file: std::io::BufWriter<std::fs::File>,
}

impl Writer {
    /// A new history at `path`.
    pub fn create(path: &Path) -> std::io::Result<Writer> {
        Ok(Writer {
            file: std::io::BufWriter::with_capacity(1 << 20, std::fs::File::create(path)?),
        })
    }

    /// One more line.
    pub fn write(&mut self, record: &Record) -> std::io::Result<()> {
        serde_json::to_writer(&mut self.file, record)?;
        self.file.write_all(b"\n")
    }

    /// On disk.
    pub fn finish(mut self) -> std::io::Result<()> {
        self.file.flush()?;
        self.file.get_ref().sync_all()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_line_is_shown_where_it_stands() {
        let mut history = History::default();
        history.add(
            "h",
            "{\"k\":\"end\",\"t\":1,\"ops\":2,\"healed\":true}\n\nnot a record\n".into(),
        );
        assert_eq!(history.records.len(), 1);
        assert_eq!(history.broken.len(), 1);
        assert_eq!(history.show(history.broken[0].0), "h:3: not a record");
        assert_eq!(
            history.show(Place { file: 0, line: 1 }),
            r#"h:1: {"k":"end","t":1,"ops":2,"healed":true}"#
        );
    }

    #[test]
    fn what_is_written_is_what_is_read() {
        let inv = Inv {
            t: 5,
            p: 1,
            op: 2,
            f: "bid".into(),
            a: "x".into(),
            amt: Some(9),
            ..Inv::default()
        };
        let text = serde_json::to_string(&Record::Inv(inv)).unwrap();
        assert_eq!(text, r#"{"k":"inv","t":5,"p":1,"op":2,"f":"bid","a":"x","amt":9}"#);
        assert!(matches!(
            serde_json::from_str(&text),
            Ok(Record::Inv(Inv { amt: Some(9), .. }))
        ));
    }
}

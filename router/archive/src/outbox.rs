//! What is said and done beside the shards' logs, on its way to the archive.
//!
//! ```text
//!   note --queue--> a thread writes it down at once: notes/0000000007, a line each
//!                                             `--each second, the oldest file--> the archive; then the file goes
//! ```
//!
//! Whoever notes something never waits, and a process that dies leaves what it noted in its folder for its next start. What the archive doesn't
//! take stays there, up to a bound; beyond it notes are lost, and that is said. So a chat's history may have a gap after hours without an archive;
//! money and bids come from the shards themselves, and have none. What can't be written down (a full disk) waits in memory.
//!
//! Nothing here waits for the disk's own cache: after a loss of power the last seconds of what was said may be missing.

use crate::{Archive, Note};
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Seek, Write},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, mpsc},
    task::spawn_blocking,
    time::sleep,
};

/// What comes within this time is written together: an archive in a node's own folder shares its disk with bids.
const GATHER: Duration = Duration::from_secs(1);
/// Notes after which a file is closed: so many are archived at a time.
const TOGETHER: u64 = 5_000;
/// While the archive is away it is said again after so many tries how many notes were lost.
const TOLD: u32 = 60;

/// The way for notes. Cheap to clone; one that goes nowhere by default.
#[derive(Clone, Default)]
pub struct Journal(Option<Queue>);

#[derive(Clone)]
struct Queue {
    notes: mpsc::Sender<Note>,
    spool: Arc<Spool>,
    backlog: u64,
}

impl Journal {
    /// One that writes into `archive`, as long as a clone of it lives, by way of the folder `dir`. `backlog`: notes that wait, at most.
    ///
    /// # Errors
    /// The folder can't be made or read.
    pub fn start(archive: Archive, dir: &Path, backlog: usize) -> io::Result<Journal> {
        let backlog = backlog.max(1);
        let (notes, queue) = mpsc::channel(backlog);
        let spool = Arc::new(Spool::open(dir)?);
        let writing = spool.clone();
        let write = move || writing.write(queue);
        std::thread::Builder::new().name("notes".into()).spawn(write)?;
        tokio::spawn(archive_all(archive, spool.clone()));
        let backlog = backlog as u64;
        Ok(Journal(Some(Queue { notes, spool, backlog })))
    }

    /// Has something written down. Never waits.
    pub fn note(&self, note: Note) {
        let Some(Queue { notes, spool, backlog }) = &self.0 else {
            return;
        };
        if spool.waiting.fetch_add(1, Ordering::Relaxed) >= *backlog || notes.try_send(note).is_err() {
            spool.lose(1);
        }
    }
}

/// Notes in files, each named by its number, the oldest first.
struct Spool {
    dir: PathBuf,
    open: Mutex<Open>,
    /// What couldn't be written down.
    unwritten: Mutex<Vec<Note>>,
    /// Notes that aren't archived yet, wherever they are.
    waiting: AtomicU64,
    lost: AtomicU64,
    /// There is something to archive, or nothing will come any more.
    more: Notify,
    ended: AtomicBool,
}

/// The file that is written to.
struct Open {
    file: Option<File>,
    notes: u64,
    next: u64,
}

impl Spool {
    fn open(dir: &Path) -> io::Result<Spool> {
        fs::create_dir_all(dir)?;
        let dir = dir.to_owned();
        let left = files(&dir)?;
        let mut waiting = 0;
        for (_, path) in &left {
            // One that can't be read keeps nobody from starting: `archive_closed` tells of it.
            let text = fs::read(path).unwrap_or_default();
            waiting += text.iter().filter(|byte| **byte == b'\n').count() as u64;
        }
        let next = left.last().map_or(1, |(number, _)| number + 1);
        let more = Notify::new();
        if !left.is_empty() {
            more.notify_one();
        }
        Ok(Spool {
            dir,
            open: Mutex::new(Open {
                file: None,
                notes: 0,
                next,
            }),
            unwritten: Mutex::default(),
            waiting: waiting.into(),
            lost: 0.into(),
            more,
            ended: false.into(),
        })
    }

    /// Writes down what comes, until nobody is left who notes anything.
    fn write(&self, mut queue: mpsc::Receiver<Note>) {
        let mut notes = Vec::new();
        while queue.blocking_recv_many(&mut notes, TOGETHER as usize) > 0 {
            if let Err(error) = self.append(&notes) {
                let mut unwritten = self.unwritten.lock();
                if unwritten.is_empty() {
                    tracing::warn!(%error, "notes of chats and deeds can't be written down: they wait in memory");
                }
                unwritten.append(&mut notes);
            }
            notes.clear();
            self.more.notify_one();
        }
        self.ended.store(true, Ordering::Release);
        self.more.notify_one();
    }

    fn append(&self, notes: &[Note]) -> io::Result<()> {
        let mut lines = Vec::new();
        for note in notes {
            serde_json::to_writer(&mut lines, note)?;
            lines.push(b'\n');
        }
        let mut open = self.open.lock();
        let file = match &mut open.file {
            Some(file) => file,
            None => {
                let file = File::create_new(self.dir.join(format!("{:010}", open.next)))?;
                open.next += 1;
                open.notes = 0;
                open.file.insert(file)
            }
        };
        let before = file.stream_position()?;
        // Half a line would spoil the next one.
        let written = match file.write_all(&lines) {
            Err(error) => file.set_len(before).and(Err(error)),
            written => written,
        };
        open.notes += notes.len() as u64;
        if written.is_err() || open.notes >= TOGETHER {
            open.file = None;
        }
        written
    }

    fn lose(&self, notes: u64) {
        self.done(notes);
        self.lost.fetch_add(notes, Ordering::Relaxed);
    }

    fn tell_lost(&self) {
        let lost = self.lost.swap(0, Ordering::Relaxed);
        if lost > 0 {
            tracing::warn!(
                lost,
                "notes of chats and deeds found no room while the archive was away"
            );
        }
    }

    fn done(&self, notes: u64) {
        let fewer = |waiting: u64| Some(waiting.saturating_sub(notes));
        let _ = self.waiting.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fewer);
    }

    /// What is there to be archived. The next note begins another file.
    fn closed(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut open = self.open.lock();
        open.file = None;
        files(&self.dir)
    }
}

/// The oldest first. What isn't named by a number isn't ours.
fn files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if let Some(number) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
            files.push((number, entry.path()));
        }
    }
    files.sort_unstable();
    Ok(files)
}

async fn archive_all(archive: Archive, spool: Arc<Spool>) {
    let (mut stuck, mut is_told) = (BTreeSet::new(), false);
    while !spool.ended.load(Ordering::Acquire) {
        spool.more.notified().await;
        sleep(GATHER).await;
        let unwritten = std::mem::take(&mut *spool.unwritten.lock());
        for notes in unwritten.chunks(TOGETHER as usize) {
            put(&archive, &spool, notes).await;
            spool.done(notes.len() as u64);
        }
        let read = archive_closed(&archive, &spool, &mut stuck).await;
        if let Err(error) = &read {
            if !is_told {
                tracing::warn!(%error, "notes of chats and deeds can't be read");
            }
            spool.more.notify_one();
        }
        is_told = read.is_err();
        spool.tell_lost();
    }
}

/// `stuck`: files that can't be read, or not be removed. They stay until the next start.
async fn archive_closed(archive: &Archive, spool: &Arc<Spool>, stuck: &mut BTreeSet<u64>) -> io::Result<()> {
    let closing = spool.clone();
    for (number, path) in spawn_blocking(move || closing.closed()).await?? {
        if !stuck.contains(&number)
            && let Err(error) = archive_file(archive, spool, &path).await
        {
            tracing::warn!(%error, file = %path.display(), "notes of chats and deeds are left where they are");
            stuck.insert(number);
        }
    }
    Ok(())
}

async fn archive_file(archive: &Archive, spool: &Spool, path: &Path) -> io::Result<()> {
    let text = tokio::fs::read(path).await?;
    let lines = || text.split_inclusive(|byte| *byte == b'\n');
    // A loss of power may have cut the last line.
    let notes: Vec<Note> = lines().filter_map(|line| serde_json::from_slice(line).ok()).collect();
    put(archive, spool, &notes).await;
    let removed = tokio::fs::remove_file(path).await;
    let whole = lines().filter(|line| line.ends_with(b"\n")).count() as u64;
    spool.done(whole);
    removed
}

/// Tries until the archive has them. Whatever was written twice is there once.
async fn put(archive: &Archive, spool: &Spool, notes: &[Note]) {
    let mut tries = 0_u32;
    while !notes.is_empty() && archive.note(notes.to_vec()).await.is_err() {
        tries += 1;
        if tries.is_multiple_of(TOLD) {
            spool.tell_lost();
        }
        sleep(GATHER).await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn note(n: u64) -> Note {
        Note {
            list: "chat/jar".into(),
            at_ms: n,
            id: "1".into(),
            order: 1,
            body: "{}".into(),
        }
    }

    async fn kept(archive: &Archive, many: usize) -> Vec<u64> {
        loop {
            let kept = archive.notes("chat/jar", None, 9).await.unwrap();
            if kept.len() >= many {
                return kept.iter().map(|note| note.at_ms).collect();
            }
            sleep(GATHER).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_finds_no_room_is_lost_and_nobody_waits() {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(&dir.path().join("archive")).unwrap();
        // What can't be read is in nobody's way.
        fs::create_dir_all(dir.path().join("notes/0000000001")).unwrap();
        let journal = Journal::start(archive.clone(), &dir.path().join("notes"), 3).unwrap();
        // Nobody archives them meanwhile: there is one thread for that.
        for n in 1..=5 {
            journal.note(note(n));
        }
        assert_eq!(journal.0.as_ref().unwrap().spool.lost.load(Ordering::Relaxed), 2);
        assert_eq!(kept(&archive, 3).await, [3, 2, 1]);
        Journal::default().note(note(1));
    }

    #[tokio::test(start_paused = true)]
    async fn what_can_t_be_written_down_is_archived_all_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("notes");
        let archive = Archive::embedded(&dir.path().join("archive")).unwrap();
        let journal = Journal::start(archive.clone(), &folder, 9).unwrap();
        fs::remove_dir(&folder).unwrap();
        journal.note(note(1));
        assert_eq!(kept(&archive, 1).await, [1]);
    }

    #[test]
    fn what_was_noted_outlives_its_process() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("notes");
        let archive = Archive::embedded(&dir.path().join("archive")).unwrap();
        let runtime = || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            builder.enable_time().start_paused(true).build().unwrap()
        };
        // This one's runtime never gets to archiving anything.
        let dying = runtime();
        let journal = dying.block_on(async { Journal::start(archive.clone(), &folder, 9).unwrap() });
        journal.note(note(1));
        journal.note(note(2));
        let written = || {
            let read = |(_, path): &(u64, PathBuf)| fs::read_to_string(path).unwrap();
            files(&folder).unwrap().iter().map(read).collect::<String>()
        };
        while written().lines().count() < 2 {
            std::thread::yield_now();
        }
        drop(dying);
        // And its power went while it wrote.
        let (_, last) = files(&folder).unwrap().pop().unwrap();
        let mut last = File::options().append(true).open(last).unwrap();
        last.write_all(br#"{"list":"chat/j"#).unwrap();
        runtime().block_on(async {
            let journal = Journal::start(archive.clone(), &folder, 9).unwrap();
            journal.note(note(3));
            assert_eq!(kept(&archive, 3).await, [3, 2, 1]);
            let spool = journal.0.as_ref().unwrap().spool.clone();
            while spool.waiting.load(Ordering::Relaxed) > 0 {
                sleep(GATHER).await;
            }
            assert_eq!(written(), "");
        });
    }
}

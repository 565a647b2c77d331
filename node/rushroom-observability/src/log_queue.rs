//! A bounded queue between a node and its stderr, so that a stalled or closed log reader cannot stop the node.
//!
//! ```text
//!   log events, panics, the exit error --never wait--> queue --writer thread--> stderr
//! ```
//!
//! A line that does not fit, or whose write fails, is dropped and counted. Once the reader is back, a notice with the
//! count marks the gap.
//!
//! `tracing-appender` is similar, but it bounds lines instead of bytes and counts no failed writes. If its queue is full
//! at exit, it prints to stdout, which is often the same stalled pipe.

use parking_lot::{Condvar, Mutex};
use rushroom_config::LogFormat;
use rushroom_storage::wall_clock::unix_time;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

const CAPACITY_BYTES: usize = 4 << 20;
/// Further space that only panics and the exit error may use.
const RESERVE_BYTES: usize = 1 << 20;
/// A reader that accepts no line for this long is stalled, and a flush does not wait for it.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest time by which a slow reader delays the exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// For a full stderr that the parent process has made non-blocking.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

struct Entry {
    /// The number of lines that did not fit directly before this one.
    dropped_before: u64,
    line: Vec<u8>,
}

#[derive(Default)]
struct State {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The number of lines that did not fit after the last entry.
    dropped_after: u64,
    dropped_total: u64,
    /// When the write in progress began.
    writing_since: Option<Instant>,
}

/// The lines that wait to be written. Each `write` to a `&LogQueue` is one line.
#[derive(Default)]
pub struct LogQueue {
    state: Mutex<State>,
    queued: Condvar,
    emptied: Condvar,
}

impl LogQueue {
    /// Starts the writer thread, which runs until the process exits. `format` applies to the notice of dropped lines.
    pub fn start(output: impl Write + Send + 'static, format: LogFormat) -> io::Result<Arc<LogQueue>> {
        let queue = Arc::new(LogQueue::default());
        let (shared, thread) = (queue.clone(), std::thread::Builder::new().name("log-writer".into()));
        thread.spawn(move || shared.write_entries(output, format))?;
        Ok(queue)
    }

    /// Replaces the default panic hook, which writes to stderr directly.
    pub fn capture_panics(self: Arc<Self>) {
        std::panic::set_hook(Box::new(move |panic| {
            let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
            let mut text = format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>"));
            if backtrace.status() == BacktraceStatus::Captured {
                text += &format!("stack backtrace:\n{backtrace}");
            }
            self.push(text.into_bytes(), CAPACITY_BYTES + RESERVE_BYTES);
            // The process may abort as soon as the hook returns.
            self.flush_within(STALL_TIMEOUT);
        }));
    }

    /// Queues `last_lines`, and waits until everything is written, unless the reader is stalled.
    pub fn finish(&self, last_lines: impl IntoIterator<Item = String>) {
        for line in last_lines {
            self.push((line + "\n").into_bytes(), CAPACITY_BYTES + RESERVE_BYTES);
        }
        self.flush_within(EXIT_TIMEOUT);
    }

    /// The number of lines dropped since the start.
    pub fn dropped(&self) -> u64 {
        self.state.lock().dropped_total
    }

    fn push(&self, line: Vec<u8>, capacity_bytes: usize) {
        let mut state = self.state.lock();
        if state.bytes + line.len() > capacity_bytes {
            state.dropped_after += 1;
            state.dropped_total += 1;
        } else {
            state.bytes += line.len();
            let dropped_before = std::mem::take(&mut state.dropped_after);
            state.entries.push_back(Entry { dropped_before, line });
        }
        self.queued.notify_one();
    }

    fn flush_within(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut state = self.state.lock();
        while state.writing_since.is_some() || !state.entries.is_empty() || state.dropped_after > 0 {
            let stalled_at = state.writing_since.unwrap_or_else(Instant::now) + STALL_TIMEOUT;
            let until = stalled_at.min(deadline);
            if Instant::now() >= until {
                return;
            }
            self.emptied.wait_until(&mut state, until);
        }
    }

    /// Waits for the next entry. Lines that were dropped at the end of the queue yield one with an empty line.
    fn next_entry(&self) -> Entry {
        let mut state = self.state.lock();
        state.writing_since = None;
        while state.entries.is_empty() && state.dropped_after == 0 {
            self.emptied.notify_all();
            self.queued.wait(&mut state);
        }
        let entry = state.entries.pop_front().unwrap_or_else(|| Entry {
            dropped_before: std::mem::take(&mut state.dropped_after),
            line: Vec::new(),
        });
        state.bytes -= entry.line.len();
        state.writing_since = Some(Instant::now());
        entry
    }

    fn write_entries(&self, output: impl Write, format: LogFormat) {
        let mut output = LineOutput {
            output,
            is_mid_line: false,
        };
        let mut unreported = 0;
        loop {
            let Entry { dropped_before, line } = self.next_entry();
            unreported += dropped_before;
            if unreported > 0 && output.write_line(drop_notice(unreported, format).as_bytes()).is_ok() {
                unreported = 0;
            }
            if !line.is_empty() && output.write_line(&line).is_err() {
                unreported += 1;
                self.state.lock().dropped_total += 1;
            }
        }
    }
}

impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line.to_vec(), CAPACITY_BYTES);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Keeps lines apart after a write that failed halfway, as on a full disk.
struct LineOutput<W> {
    output: W,
    is_mid_line: bool,
}

impl<W: Write> LineOutput<W> {
    fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_mid_line {
            self.write_all(b"\n")?;
        }
        self.write_all(line)
    }

    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.output.write(bytes) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    bytes = &bytes[written..];
                    self.is_mid_line = !bytes.is_empty();
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(RETRY_INTERVAL),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Formatted here, because a `tracing` event could be filtered out or dropped, and would not mark the gap.
fn drop_notice(lines: u64, format: LogFormat) -> String {
    const MESSAGE: &str = "dropped log lines because stderr did not accept them";
    let now = jiff::Timestamp::UNIX_EPOCH.checked_add(unix_time());
    let timestamp = format!("{:.6}", now.unwrap_or_default());
    let target = module_path!();
    match format {
        LogFormat::Text => format!("{timestamp}  WARN {target}: {MESSAGE} lines={lines}\n"),
        LogFormat::Json => {
            let event = serde_json::json!({
                "timestamp": timestamp, "level": "WARN", "message": MESSAGE, "lines": lines, "target": target,
            });
            format!("{event}\n")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader};
    use std::sync::mpsc;

    #[test]
    fn every_line_is_written_or_counted_where_it_is_missing() {
        let (reader, writer) = io::pipe().unwrap();
        let queue = LogQueue::start(writer, LogFormat::Json).unwrap();
        let (count, padding) = (2 * CAPACITY_BYTES as u64 / 1_000, " ".repeat(1_000));
        for number in 0..count {
            (&*queue).write_all(format!("{number}{padding}\n").as_bytes()).unwrap();
        }
        // Returns although nothing reads the pipe. The line is longer than the others, so it needs the reserve.
        queue.finish([format!("{count}{padding}{padding}")]);
        let (mut next, mut reported) = (0, 0);
        let mut lines = BufReader::new(reader).lines();
        while next <= count {
            let line: serde_json::Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
            if let Some(dropped) = line["lines"].as_u64() {
                (next, reported) = (next + dropped, reported + dropped);
            } else {
                assert_eq!(line, next);
                next += 1;
            }
        }
        assert!(reported > 0);
        assert_eq!(queue.dropped(), reported);
    }

    /// Accepts as many bytes or fails as its script says, and accepts everything afterwards.
    struct ScriptedOutput(VecDeque<Result<usize, ErrorKind>>, mpsc::Sender<Vec<u8>>);

    impl Write for ScriptedOutput {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let written = self.0.pop_front().unwrap_or(Ok(bytes.len()))?;
            self.1.send(bytes[..written].to_vec()).unwrap();
            Ok(written)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_failed_write_is_counted_and_reported_on_a_new_line() {
        let (sender, written) = mpsc::channel();
        let script = [Err(ErrorKind::WouldBlock), Ok(4), Ok(1), Err(ErrorKind::StorageFull)];
        let queue = LogQueue::start(ScriptedOutput(script.into(), sender), LogFormat::Text).unwrap();
        queue.finish(["one", "two", "three"].map(String::from));
        let chunks: Vec<Vec<u8>> = written.iter().take_while(|chunk| chunk != b"three\n").collect();
        let text = String::from_utf8(chunks.concat()).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert!(
            matches!(lines[..], ["one", "t", notice] if notice.ends_with("lines=1")),
            "{text}"
        );
        assert_eq!(queue.dropped(), 1);
    }

    /// The hook is global, so the test runs itself again as a child process.
    #[test]
    fn a_panic_is_written_before_the_process_ends() {
        const IS_CHILD: &str = "LOG_QUEUE_TEST_CHILD";
        if std::env::var_os(IS_CHILD).is_some() {
            let queue = LogQueue::start(io::stderr(), LogFormat::Text).unwrap();
            queue.clone().capture_panics();
            (0..1_000).for_each(|_| (&*queue).write_all(b"earlier\n").unwrap());
            let _ = std::panic::catch_unwind(|| panic!("the cause"));
            std::process::exit(3);
        }
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        child.arg("a_panic_is_written_before_the_process_ends");
        let output = child.env(IS_CHILD, "1").output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        let panic = stderr.strip_prefix(&"earlier\n".repeat(1_000)).unwrap();
        assert!(panic.contains("panicked at") && panic.contains("the cause"), "{panic}");
    }
}

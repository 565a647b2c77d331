//! The `rushroom` command line: argument parsing, subcommand dispatch and terminal output.

mod admin;
mod bank_files;
mod certs;
mod cluster;
#[cfg(feature = "demo")]
mod demo;
mod doctor;
mod gateway_command;
mod portone_test;
mod reset;
mod stripe_test;
mod verify;
mod version;
mod wal;

use self::admin::AdminArgs;
use self::certs::CertCommand;
use anyhow::{Context as _, Result};
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use router::WebApp;
use rushroom_app as app;
use rushroom_config as config;
use rushroom_config::{Environment, Flags, LogFormat, Source, TomlFile};
use rushroom_observability::{log_queue::LogQueue, telemetry};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

/// A live-streaming auction service.
#[derive(Parser)]
#[command(name = "rushroom", version = version::SHORT, disable_help_subcommand = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run one node, reset its data, or issue certificates.
    #[command(args_conflicts_with_subcommands = true)]
    Node {
        #[command(subcommand)]
        command: Option<NodeCommand>,
        #[command(flatten)]
        settings: ConfigArgs,
        /// Kill this node when its parent, the process with this id, exits. Used by the demo and by tests.
        #[arg(long, value_name = "PID", hide = true)]
        die_with: Option<u32>,
    },
    /// Accept RTMP and SRT encoders, and publish their streams to a cluster.
    ///
    /// It needs ffmpeg, and neither a node nor a configuration file. To require an SRT passphrase, set
    /// MTX_PATHDEFAULTS_SRTPUBLISHPASSPHRASE. The exit code is 78 for a wrong setting or a missing program, and 1 for
    /// another failure. A node runs the same gateway if gateway.enabled is set.
    Gateway(Box<gateway_command::GatewayArgs>),
    /// Run a three-node demo cluster with a simulated auction on this machine.
    #[cfg(feature = "demo")]
    Demo(Box<demo::DemoArgs>),
    /// Verify an exported auction: its hash chain, rules and outcome.
    Verify {
        /// The response body of `GET /api/v1/auctions/{id}/export`.
        file: PathBuf,
    },
    /// Inspect a node's write-ahead log (read-only).
    #[command(subcommand)]
    Wal(wal::WalCommand),
    /// Print the OpenAPI description of the HTTP API, as JSON.
    Openapi,
    /// Print the AsyncAPI description of the WebSocket API, as JSON.
    Asyncapi,
    /// Administer a cluster: nodes, shards, rebalancing, backups and upgrades.
    Admin(Box<AdminArgs>),
    /// Pay sellers by bank file: export the waiting payouts, and record the bank's results.
    BankFiles(Box<bank_files::BankFilesArgs>),
    /// Generate the configuration, certificates and secret of each host of a cluster.
    #[command(subcommand)]
    Cluster(cluster::SetupCommand),
    /// Check that this machine can run its node, and say what to fix.
    ///
    /// Checks the configuration, certificates, disk, kernel limits, ports, peers, clock, media sandbox and configured
    /// services. Run it as the node's user, before or after the node starts. The configuration file defaults to
    /// /etc/rushroom/rushroom.toml. The exit code is 1 if a check fails, and 0 if there are only warnings.
    Doctor {
        #[command(flatten)]
        settings: ConfigArgs,
        /// Print the findings as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Run the payment flow against your Stripe sandbox. Live keys are refused.
    ///
    /// Saves a card, charges it, tries a decline and 3-D Secure, pays a seller, refunds, and reads a chargeback, with the
    /// code that a node uses. It prints three links to Stripe's pages, and waits until you have completed each. It needs
    /// only payments.stripe_secret_key, and no running node.
    StripeTest(stripe_test::StripeTestArgs),
    /// Run the payment flow against your test channels at PortOne. Live mode is refused.
    ///
    /// Takes a payment, refunds it, and charges a saved card if a billing channel is set, with the code that a node uses.
    /// It prints links for a browser on this machine, and waits until you have completed each. It needs a configuration
    /// whose payments.provider is portone, and no running node.
    PortoneTest(portone_test::PortOneTestArgs),
    /// Write the man pages of all commands.
    Man {
        /// The directory to write them to.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Validate a configuration, or print the defaults and the reference.
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
}

#[derive(Subcommand)]
enum NodeCommand {
    #[command(flatten)]
    Certs(CertCommand),
    /// Set a stopped node's corrupt Raft data aside. At its next start, the node is rebuilt from the other replicas.
    Reset {
        #[command(flatten)]
        settings: ConfigArgs,
        /// Keep the auction shards, and replace only the cluster map. For use after an unsafe recovery of shard 0.
        #[arg(long)]
        map_only: bool,
    },
}

#[derive(Subcommand)]
enum ConfigCommand {
    /// Validate the configuration and the files that it names, and print all errors and warnings.
    Check(ConfigArgs),
    /// Print a configuration file with all default values.
    Default,
    /// Print the configuration reference, in Markdown.
    Doc,
}

/// Configuration sources. Flags override RUSHROOM_* variables, which override the file.
#[derive(Args)]
struct ConfigArgs {
    /// Configuration file in TOML. RUSHROOM_* variables override it.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override one setting, as in `--set http.listen=127.0.0.1:0`. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    sets: Vec<String>,
}

/// Runs the command line. `commit` is the source revision that `--version` reports, and a node serves `web_app`.
pub fn run(commit: &str, web_app: WebApp) -> ExitCode {
    gateway::run_srt_receiver_if_requested();
    dispatch(commit, web_app).unwrap_or_else(|error| {
        print_stderr(&format!("{error:#}"));
        ExitCode::FAILURE
    })
}

/// Parses the command line and runs the subcommand.
fn dispatch(commit: &str, web_app: WebApp) -> Result<ExitCode> {
    // Before the arguments are parsed, because a service manager may request a reload right after the start.
    if std::env::args_os().nth(1).is_some_and(|command| command == "node") {
        app::survive_hangup()?;
    }
    // HTTP clients take their crypto provider from the process. An error means that one is already installed.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let long_version: &'static str = version::long(commit).leak();
    let matches = Cli::command().long_version(long_version).get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match cli.command {
        Command::Node {
            command: Some(command), ..
        } => match command {
            NodeCommand::Certs(command) => print_stdout(&certs::run(&command)?),
            NodeCommand::Reset { settings, map_only } => match load_config(&settings)? {
                Some(config) => print_stdout(&reset::run(&config, map_only)?),
                None => Ok(ExitCode::FAILURE),
            },
        },
        Command::Node { settings, die_with, .. } => run_node(settings, die_with, web_app),
        Command::Gateway(args) => gateway_command::run(&args),
        #[cfg(feature = "demo")]
        Command::Demo(args) => {
            telemetry::init_logging(demo::log_filter(&args))?;
            runtime()?.block_on(demo::run(*args))
        }
        Command::Verify { file } => run_verify(&file),
        Command::Wal(command) => wal::run(&command),
        Command::Admin(args) => runtime()?.block_on(admin::run(*args, |shell| {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "rushroom", &mut script);
            String::from_utf8_lossy(&script).into_owned()
        })),
        Command::BankFiles(args) => runtime()?.block_on(bank_files::run(*args)),
        Command::Cluster(command) => print_stdout(&cluster::run(command)?),
        Command::Doctor { settings, json } => doctor::run(settings, json),
        Command::StripeTest(args) => stripe_test::run(args),
        Command::PortoneTest(args) => portone_test::run(&args),
        Command::Man { out } => write_man_pages(&out),
        Command::Openapi => print_stdout(&(router::openapi() + "\n")),
        Command::Asyncapi => print_stdout(&(router::asyncapi() + "\n")),
        Command::Config { command } => match command {
            ConfigCommand::Check(settings) => check_config(&settings),
            ConfigCommand::Default => print_stdout(&config::default_file()),
            ConfigCommand::Doc => print_stdout(&config::reference_page()),
        },
    }
}

fn write_man_pages(out: &std::path::Path) -> Result<ExitCode> {
    std::fs::create_dir_all(out)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), out))
        .with_context(|| format!("writing to {}", out.display()))?;
    Ok(ExitCode::SUCCESS)
}

fn check_config(settings: &ConfigArgs) -> Result<ExitCode> {
    let Some(config) = load_config(settings)? else {
        return Ok(ExitCode::FAILURE);
    };
    let (errors, warnings) = (config::preflight(&config)?, config.warnings());
    for error in &errors {
        print_stderr(&error.to_string());
    }
    for warning in &warnings {
        print_stderr(&format!("warning: {warning}"));
    }
    match (errors.is_empty(), warnings.is_empty()) {
        (false, _) => Ok(ExitCode::FAILURE),
        (true, false) => print_stdout("the configuration is valid, with warnings\n"),
        (true, true) => print_stdout("the configuration is valid\n"),
    }
}

fn run_verify(file: &std::path::Path) -> Result<ExitCode> {
    let text = read_text(file)?;
    let export = verify::read(&text)?;
    let summary = verify::verify(&export)?;
    print_stdout(&verify::report(&export, &summary))
}

/// Everything that a node prints goes through the log queue, including the errors that it exits with.
fn run_node(settings: ConfigArgs, die_with: Option<u32>, web_app: WebApp) -> Result<ExitCode> {
    let config = die_with.map_or(Ok(()), exit_with_parent);
    let config = config.and_then(|()| read_config(&settings));
    let format = match &config {
        Ok(Ok(config)) => config.telemetry_format,
        _ => LogFormat::Text,
    };
    let log = LogQueue::start(std::io::stderr(), format).context("starting the log writer")?;
    log.clone().capture_panics();
    let ended = config.and_then(|config| match config {
        Ok(config) => serve(config, settings, log.clone(), web_app).map(|()| Vec::new()),
        Err(errors) => Ok(errors.iter().map(ToString::to_string).collect()),
    });
    let errors: Vec<String> = ended.unwrap_or_else(|error| vec![format!("{error:#}")]);
    log.finish(errors.iter().map(|error| format!("rushroom: {error}")));
    Ok(if errors.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn serve(config: config::Config, settings: ConfigArgs, log: Arc<LogQueue>, web_app: WebApp) -> Result<()> {
    let source = app::ConfigSource {
        file: settings.config.clone(),
        read: Box::new(move || {
            read_config(&settings)?.map_err(|errors| {
                let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
                anyhow::Error::msg(errors.join("; "))
            })
        }),
    };
    runtime()?.block_on(async {
        let telemetry = telemetry::start(&config, log.clone())?;
        let ended = app::run(config, source, log, web_app).await;
        telemetry.stop();
        ended
    })
}

/// Has the kernel kill this process when its parent exits (`PR_SET_PDEATHSIG`).
fn exit_with_parent(parent: u32) -> Result<()> {
    use rustix::process::{Signal, getppid, set_parent_process_death_signal};
    set_parent_process_death_signal(Some(Signal::KILL)).context("setting the parent-death signal")?;
    // The parent may have exited before the signal was set.
    let now = getppid().map(|pid| pid.as_raw_nonzero().get().cast_unsigned());
    anyhow::ensure!(now == Some(parent), "the parent process {parent} has already exited");
    Ok(())
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        // Alternate between Tokio's global and local queues. With the default interval, global tasks starve while local
        // tasks wake each other, which dominated p99 bid latency with 1,000 busy sockets (docs/architecture.md). With
        // 1, local tasks starve until the global queue is empty, which took ten seconds under load.
        .global_queue_interval(2)
        .enable_all()
        .build()
        .context("starting the runtime")
}

/// Loads the configuration. If it is invalid, prints all errors and returns `None`.
fn load_config(settings: &ConfigArgs) -> Result<Option<config::Config>> {
    match read_config(settings)? {
        Ok(config) => Ok(Some(config)),
        Err(errors) => {
            for error in errors {
                print_stderr(&error.to_string());
            }
            Ok(None)
        }
    }
}

/// Reads the configuration from the file, environment and flags. The inner error lists all validation errors.
fn read_config(settings: &ConfigArgs) -> Result<Result<config::Config, Vec<config::ConfigError>>> {
    let file = match &settings.config {
        Some(path) => Some(TomlFile::parse(&path.display().to_string(), &read_text(path)?)),
        None => None,
    };
    let (environment, flags) = (Environment::from_process(), Flags::parse(&settings.sets));
    let mut sources: Vec<&dyn Source> = Vec::new();
    sources.extend(file.as_ref().map(|f| f as &dyn Source));
    sources.push(&environment);
    sources.push(&flags);
    Ok(config::read(&sources))
}

fn read_text(path: &std::path::Path) -> Result<String> {
    let bytes = std::fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    String::from_utf8(bytes).with_context(|| format!("reading {}: save the file as UTF-8", path.display()))
}

/// Prints the final output of a command that has succeeded.
pub(crate) fn print_stdout(text: &str) -> Result<ExitCode> {
    write_stdout(text).map(|()| ExitCode::SUCCESS)
}

/// Writes to stdout. A broken pipe is not an error.
pub(crate) fn write_stdout(text: &str) -> Result<()> {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(e) if e.kind() != std::io::ErrorKind::BrokenPipe => Err(e).context("writing to stdout"),
        _ => Ok(()),
    }
}

/// Prints a line to stderr. A write error is ignored, because there is nowhere to report it.
pub(crate) fn print_stderr(line: &str) {
    let _ = writeln!(std::io::stderr(), "rushroom: {line}");
}

#[cfg(test)]
mod tests {
    use std::{
        cell::Cell,
        sync::{Arc, Barrier},
        thread,
    };

    thread_local! {
        /// How many tasks from the global queue this thread has run.
        static SERVED: Cell<usize> = const { Cell::new(0) };
    }

    /// Tasks in a worker's local queue must make progress while the global queue is full.
    #[test]
    fn a_full_global_queue_does_not_starve_local_tasks() {
        const GLOBAL_TASKS: usize = 10_000;
        let runtime = super::runtime().unwrap();
        let threads = runtime.metrics().num_workers();
        let (held, freed) = (Arc::new(Barrier::new(threads + 1)), Arc::new(Barrier::new(threads + 1)));
        let (sender, seen) = std::sync::mpsc::channel();
        for _ in 0..threads {
            let (held, freed, sender) = (held.clone(), freed.clone(), sender.clone());
            runtime.spawn(async move {
                let own = thread::current().id();
                tokio::spawn(async move { sender.send((thread::current().id() == own).then(|| SERVED.get())) });
                // Take the LIFO slot, so that the previous task has to wait in the local queue.
                tokio::spawn(async {});
                held.wait();
                freed.wait();
            });
        }
        held.wait();
        for _ in 0..GLOBAL_TASKS {
            runtime.spawn(async { SERVED.set(SERVED.get() + 1) });
        }
        freed.wait();
        // Skip tasks that another worker stole, which happens when the OS deschedules a thread.
        let before: Vec<usize> = (0..threads).filter_map(|_| seen.recv().unwrap()).collect();
        assert!(!before.is_empty(), "every local task was stolen");
        assert!(
            before.iter().all(|served| *served < 100),
            "global tasks that ran before a local one: {before:?}"
        );
    }
}

//! The test kit's member, with blocking calls that panic on errors.

use std::{
    ops::{Deref, DerefMut},
    path::Path,
    process::{Command, ExitStatus, Output},
    sync::LazyLock,
    time::Duration,
};

use tempfile::TempDir;
use testkit::{Cli, Wait};
use tokio::runtime::Runtime;

/// The limit of a wait for a member's state.
const LIMIT: Duration = Duration::from_secs(30);
/// The limit of a command, and of a stop.
const COMMAND: Duration = Duration::from_secs(120);

/// Runs one of the kit's futures. Unlike `Runtime::block_on`, this also works inside an async test.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
    });
    let _context = RUNTIME.enter();
    // An async test's runtime is blocked meanwhile, so it cannot renew its task's budget.
    futures::executor::block_on(tokio::task::unconstrained(future))
}

fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_jeroboam"))
}

pub(crate) fn cli() -> Cli {
    Cli::new(binary())
}

pub(crate) fn free_port() -> u16 {
    testkit::process::free_port().unwrap()
}

/// The variables of the developer's shell that would configure the program.
fn inherited() -> impl Iterator<Item = String> {
    std::env::vars()
        .map(|(name, _)| name)
        .filter(|name| name.starts_with("JEROBOAM") || name.starts_with("OS_"))
}

pub(crate) fn isolated(mut command: Command) -> Command {
    for name in inherited() {
        command.env_remove(name);
    }
    command.env("NO_COLOR", "1");
    command
}

/// A member with its own data directory and no Docker Engine, by default without TLS. A failing test prints
/// its log.
pub(crate) struct Member {
    process: testkit::Member,
    launcher: Vec<String>,
    /// Apart from the data, because tests check and remove the directory around that.
    logs: TempDir,
}

impl Member {
    pub(crate) fn new(directory: &Path) -> Self {
        let logs = tempfile::tempdir().unwrap();
        let mut process =
            testkit::Member::new("member", binary(), directory.join("data"), logs.path().join("log"))
                .unwrap();
        process.program.set_logs(logs.path().join("stdout"), logs.path().join("log"));
        process.program.set_environment("NO_COLOR", Some("1"));
        inherited().for_each(|name| process.program.set_environment(&name, None));
        let mut member = Self { process, launcher: Vec::new(), logs };
        member.set("log.filter", "warn");
        member.set("drivers.docker.endpoint", "");
        member
    }

    /// Uses certificates from the CA in `pki`.
    pub(crate) fn secure(directory: &Path, pki: &Path, number: u64) -> Self {
        let mut member = Self::new(directory);
        member.tls = Some(block_on(cli().certify(pki, number, None, COMMAND)).unwrap());
        member
    }

    pub(crate) fn set(&mut self, key: &str, value: &str) {
        self.settings.insert(key.to_owned(), value.to_owned());
    }

    /// Extends the command prefix through which the server starts.
    pub(crate) fn launch_through(&mut self, prefix: &[&str]) {
        self.launcher.extend(prefix.iter().map(|word| (*word).to_owned()));
        self.process.program.set_launcher(self.launcher.clone());
    }

    /// Returns the server's command, for starts that must fail.
    pub(crate) fn command(&self, flags: &[&str]) -> Command {
        let mut command = crate::jeroboam(&[]);
        command.args(self.arguments(flags));
        command
    }

    pub(crate) fn start(&mut self, flags: &[&str]) {
        // Spawning needs the runtime.
        block_on(async { self.spawn(flags) }).unwrap();
    }

    /// Starts with these arguments and the member's addresses, for tests of a particular command line.
    pub(crate) fn start_only_with(&mut self, arguments: &[&str]) {
        let arguments = [arguments, &["--listen", &self.address, "--peer-listen", &self.peer]].concat();
        let arguments = arguments.into_iter().map(str::to_owned).collect();
        self.program.set_arguments(arguments);
        block_on(async { self.program.start() }).unwrap();
    }

    /// Sends SIGKILL, and waits until the process has released its ports.
    pub(crate) fn kill(&mut self) {
        block_on(self.program.kill()).unwrap();
    }

    pub(crate) fn stop(&mut self) -> Option<i32> {
        block_on(self.program.stop(COMMAND)).unwrap().code()
    }

    /// Waits until the process exits by itself.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        block_on(self.program.wait(LIMIT)).unwrap()
    }

    pub(crate) fn ask(&self, arguments: &[&str]) -> Output {
        block_on(testkit::process::output(isolated(self.cli().command(arguments)), COMMAND)).unwrap()
    }

    /// Waits until the member knows a leader, and returns its status.
    #[track_caller]
    pub(crate) fn status(&mut self) -> String {
        self.status_with(" leads term ")
    }

    /// Returns whether its metrics show that alarm as raised, if they show it.
    pub(crate) fn alarm(&self, kind: &str) -> Option<bool> {
        let series = format!("jeroboam_member_alarm{{kind=\"{kind}\"}} ");
        crate::get(&self.address, "/metrics")
            .1
            .lines()
            .find_map(|line| Some(line.strip_prefix(&series)? == "1"))
    }

    /// Waits until the status contains `expected`, and returns it.
    #[track_caller]
    pub(crate) fn status_with(&mut self, expected: &str) -> String {
        let cli = self.cli();
        let mut last = String::new();
        let result = block_on(self.until(expected, Wait::every_ms(50, LIMIT), async || {
            let output = testkit::process::output(isolated(cli.command(&["status"])), COMMAND).await.unwrap();
            last = String::from_utf8_lossy(&output.stdout).into_owned();
            output.status.success() && last.contains(expected)
        }));
        assert!(result.is_ok(), "{result:?}; the last status: {last}");
        last
    }

    /// Waits until the server's standard output contains `expected` and ends with a whole line, and returns
    /// it.
    pub(crate) fn stdout_with(&mut self, expected: &str) -> String {
        let path = self.logs.path().join("stdout");
        let mut text = String::new();
        let printed = async || {
            text = std::fs::read_to_string(&path).unwrap();
            text.contains(expected) && text.ends_with('\n')
        };
        block_on(self.until(expected, Wait::every_ms(20, COMMAND), printed)).unwrap();
        text
    }
}

impl Deref for Member {
    type Target = testkit::Member;

    fn deref(&self) -> &Self::Target {
        &self.process
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.process
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The process must be gone before its directory is removed.
        let _killed = block_on(self.program.kill());
        if std::thread::panicking() {
            eprintln!("the log of the member at {}:\n{}", self.address, self.program.read_log());
        }
    }
}

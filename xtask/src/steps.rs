//! The steps of a suite: one line for each, with its output in a log. `VERBOSE=1` also streams the output.

use std::{collections::BTreeMap, fs::File, io::IsTerminal, sync::Mutex, time::Instant};

use anyhow::{Result, anyhow, bail, ensure};

use crate::{
    checkpoint::Checkpoint,
    command::{self, SKIPPED, Skipped},
    files, log, skips, wait,
};

pub(crate) struct Steps {
    began: Instant,
    logs: String,
    expected_skips: skips::Expected,
    checkpoint: Option<Checkpoint>,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    passed: usize,
    skips: BTreeMap<String, usize>,
    failed: Vec<String>,
    keep_going: bool,
    /// Parts of step names, each with whether a step has matched it. Empty means all steps.
    selection: BTreeMap<String, bool>,
    /// Steps are only matched against the selection.
    is_listing: bool,
}

impl Steps {
    pub(crate) fn new(expected_skips: skips::Expected) -> Self {
        Self {
            began: Instant::now(),
            logs: files::cache("logs"),
            expected_skips,
            checkpoint: None,
            tally: Mutex::default(),
        }
    }

    /// Leaves out the steps that have passed before, unless they are selected by name.
    pub(crate) fn resuming(self, checkpoint: Checkpoint) -> Self {
        Self { checkpoint: Some(checkpoint), ..self }
    }

    fn tally(&self) -> std::sync::MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// From now on a failed step fails only the summary, so that one run of a long suite reports all of them.
    pub(crate) fn keep_going(&self) {
        self.tally().keep_going = true;
    }

    /// From now on only the steps whose names contain one of these texts run. Without any, all do.
    pub(crate) fn select(&self, texts: &[&str]) {
        self.tally().selection = texts.iter().map(|text| ((*text).to_owned(), false)).collect();
    }

    /// Fails if one of these texts is in no name of the steps of `suite`. None of them runs.
    pub(crate) fn check_selection(&self, texts: &[&str], suite: impl FnOnce() -> Result<()>) -> Result<()> {
        self.select(texts);
        self.tally().is_listing = true;
        suite()?;
        let unmatched =
            std::mem::take(&mut *self.tally()).selection.into_iter().find(|(_, matched)| !matched);
        unmatched.map_or(Ok(()), |(text, _)| bail!("no step's name contains {text:?}"))
    }

    /// Like [`Self::prepare`], and runs also if only a step among `users` is selected.
    pub(crate) fn prepare_for(
        &self,
        users: &[&str],
        name: &str,
        work: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let mut tally = self.tally();
        if tally.selection.keys().any(|text| users.iter().any(|user| user.contains(text))) {
            tally.selection.insert(name.to_owned(), true);
        }
        drop(tally);
        self.prepare(name, work)
    }

    /// Like [`Self::prepare`], for a step for which any skip is a failure.
    pub(crate) fn require(&self, name: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
        self.prepare(name, || work().map_err(|error| anyhow!("{error:#}")))
    }

    /// Runs a step that later ones depend on, so a suite that resumes runs it again.
    pub(crate) fn prepare(&self, name: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
        self.execute(name, None, work)
    }

    pub(crate) fn run(&self, name: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
        self.execute(name, self.checkpoint.as_ref(), work)
    }

    fn execute(
        &self,
        name: &str,
        checkpoint: Option<&Checkpoint>,
        work: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        if !self.tally().selects(name) {
            return Ok(());
        }
        if let Some(log) = checkpoint
            .and_then(|checkpoint| checkpoint.passed(name))
            .filter(|_| self.tally().selection.is_empty())
        {
            self.tally().count(&log);
            println!("{name:<52}ok in an earlier run");
            return Ok(());
        }
        checkpoint.map(|checkpoint| checkpoint.forget(name)).transpose()?;
        let allows_skips = skips::are_allowed()?;
        let path = format!("{}/{}.log", self.logs, name.replace(' ', "-"));
        let began = Instant::now();
        files::write(&path, "")?;
        let verbose = files::variable("VERBOSE").is_some();
        let follower = verbose.then(|| cmd!("tail -n +1 -f {path}").spawn(None, None)).transpose()?;
        if std::io::stdout().is_terminal() && !verbose {
            eprint!("{name} …\r");
        }
        let status = log::redirected(File::options().append(true).open(&path)?, || {
            let result = work();
            if let Err(error) = &result {
                error
                    .downcast_ref()
                    .map_or_else(|| say!("{error:#}"), |Skipped(reason)| say!("SKIPPED: {reason}"));
            }
            command::status(&result)
        });
        if let Some(mut follower) = follower {
            follower.kill().and_then(|()| follower.wait())?;
        }
        let seconds = began.elapsed().as_secs();
        let log = files::read(&path)?;
        let unexpected = skips::unexpected(self.expected_skips, &log);
        checkpoint
            .filter(|_| status == 0 && unexpected.is_none())
            .map(|checkpoint| checkpoint.record(name, &log))
            .transpose()?;
        let mut tally = self.tally();
        match (status, tally.count(&log)) {
            (0 | SKIPPED, _) if unexpected.is_some() && !allows_skips => {
                println!(
                    "{name:<52}FAILED: an unexpected skip: {}\nJEROBOAM_SKIPS=any accepts it",
                    unexpected.unwrap_or_default()
                );
                tally.fail(name)?;
            }
            (0, 0) => println!("{name:<52}ok   {seconds:4} s"),
            (0, skipped) => println!("{name:<52}ok   {seconds:4} s, {skipped} skipped"),
            // A skip without a reason is a failure.
            (SKIPPED, 1..) => println!("{name:<52}skipped"),
            _ => {
                println!(
                    "{name:<52}FAILED after {seconds} s\n{}\nthe whole output: {path}",
                    files::tail(&path, 60)
                );
                tally.fail(name)?;
            }
        }
        wait::check_interrupt()
    }

    /// Lists the skips with their reasons, and prints the totals.
    pub(crate) fn summarize(&self, suite: &str) -> Result<()> {
        let tally = self.tally();
        for (reason, count) in &tally.skips {
            println!("{count:7} {reason}");
        }
        if !tally.failed.is_empty() {
            bail!("FAILED: {}", tally.failed.join("; "));
        }
        println!("{} passed, 0 failed, {} skipped", tally.passed, tally.skips.values().sum::<usize>());
        println!("{suite}: PASS ({} s)", self.began.elapsed().as_secs());
        self.checkpoint.iter().filter(|_| tally.selection.is_empty()).try_for_each(Checkpoint::clear)
    }
}

impl Tally {
    fn fail(&mut self, name: &str) -> Result<()> {
        self.failed.push(name.to_owned());
        ensure!(self.keep_going, "FAILED: {name}");
        Ok(())
    }

    /// A step that is left out counts as skipped.
    fn selects(&mut self, name: &str) -> bool {
        let matches = self
            .selection
            .iter_mut()
            .filter(|(text, _)| name.contains(*text))
            .map(|(_, matched)| *matched = true)
            .count();
        if matches == 0 && !self.selection.is_empty() {
            self.count("SKIPPED: the step was not selected");
            return false;
        }
        !self.is_listing
    }

    /// Adds a step's tests and skips, and returns the number of its skips.
    fn count(&mut self, log: &str) -> usize {
        let passed: usize = log
            .lines()
            .filter_map(|line| {
                line.strip_prefix("test result: ok. ")?.split(' ').next()?.parse::<usize>().ok()
            })
            .sum();
        // To cargo, a test that has skipped itself has passed.
        self.passed += passed.saturating_sub(log.lines().filter(|line| line.contains("SKIPPED")).count());
        let reasons: Vec<_> = skips::reasons(log).collect();
        for reason in &reasons {
            *self.skips.entry(format!("SKIPPED: {reason}")).or_default() += 1;
        }
        reasons.len()
    }
}

/// Runs two things at once, and waits for both even if one fails.
pub(crate) fn side_by_side(
    first: impl FnOnce() -> Result<()>,
    second: impl FnOnce() -> Result<()> + Send,
) -> Result<()> {
    std::thread::scope(|scope| {
        let second = scope.spawn(second);
        first().and(second.join().unwrap_or_else(|_| bail!("a thread panicked")))
    })
}

/// Runs `work` on each item, at most `width` at a time, each with its output in the log that `log` names.
/// Returns the results in order.
pub(crate) fn in_parallel<T: Sync>(
    items: &[T],
    width: usize,
    log: impl Fn(&T) -> String + Sync,
    work: impl Fn(&T) -> Result<()> + Sync,
) -> Vec<Result<()>> {
    let next = Mutex::new(items.iter().enumerate());
    let results = Mutex::new(BTreeMap::new());
    let logged = |item: &T| {
        files::write(&log(item), "")?;
        log::redirected(File::options().append(true).open(log(item))?, || work(item))
    };
    std::thread::scope(|scope| {
        for _ in 0..width {
            scope.spawn(|| {
                while let Some((index, item)) = next.lock().ok().and_then(|mut next| next.next()) {
                    let result = logged(item);
                    results.lock().ok().map(|mut results| results.insert(index, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap_or_default();
    (0..items.len()).map(|index| results.remove(&index).unwrap_or_else(|| bail!("no result"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps() -> (tempfile::TempDir, Steps) {
        let (directory, logs) = files::temporary().unwrap();
        (directory, Steps { logs, ..Steps::new(&[&["no tool"]]) })
    }

    #[test]
    fn tests_that_skip_themselves_or_are_ignored_do_not_count_as_passed() {
        let mut tally = Tally::default();
        let log = "SKIPPED: no cloud\nSKIPPED: no cloud\ntest a ... ignored, slow\ntest result: ok. 5 \
                   passed; 0 failed; 1 ignored\n";
        assert_eq!((tally.count(log), tally.passed), (3, 3));
        assert_eq!(
            tally.skips,
            [("SKIPPED: no cloud".to_owned(), 2), ("SKIPPED: slow".to_owned(), 1)].into()
        );
    }

    #[test]
    fn a_skip_passes_only_with_a_reason_and_never_for_a_required_step() {
        let (_directory, steps) = steps();
        let missing = || -> Result<()> { skip!("no tool") };
        steps.run("optional", missing).unwrap();
        assert_eq!(steps.tally().skips.len(), 1);
        assert!(steps.require("linter", missing).is_err());
        assert!(steps.run("silent", || cmd!("sh -c 'exit 77'").run()).is_err());
    }

    #[test]
    fn a_selected_step_gets_its_own_preparation_only() {
        let (_directory, steps) = steps();
        steps.select(&["matrix"]);
        let fails = || -> Result<()> { bail!("it has run") };
        assert!(steps.prepare_for(&["crash matrix"], "a build", fails).is_err());
        steps.prepare_for(&["drivers"], "a cloud", fails).unwrap();
    }

    #[test]
    fn an_unexpected_skip_fails() {
        let (_directory, steps) = steps();
        let results = [
            steps.run("step", || skip!("no cloud")),
            steps.run("test", || cmd!("echo test a ... ignored").run()),
        ];
        assert_eq!(results.map(|result| result.is_ok()), [skips::are_allowed().unwrap(); 2]);
    }

    #[test]
    fn a_suite_resumes_only_on_the_same_sources_and_until_it_has_passed() {
        let (_directory, base) = files::temporary().unwrap();
        let edit = |text: &str| files::write(&format!("{base}/checkout/file"), text);
        edit("first").and_then(|()| cmd!("git init -q {base}/checkout").quietly()).unwrap();
        let run = |failing: &str, selection: &[&str]| {
            let (_logs, steps) = steps();
            let mut ran = String::new();
            let steps = steps
                .resuming(Checkpoint::new(format!("{base}/passed"), format!("{base}/checkout")).unwrap());
            let mut work = |name| {
                ran += name;
                ensure!(!failing.contains(name));
                if failing.contains('!') { edit("during the run") } else { Ok(()) }
            };
            steps.keep_going();
            steps.prepare("p", || work("p")).unwrap();
            steps.select(selection);
            ["a", "b"].into_iter().for_each(|name| steps.run(name, || work(name)).unwrap());
            // The summary would print them, and `make test` would take that for a skip of this test.
            steps.tally().skips.clear();
            assert_eq!(steps.summarize("suite").is_ok(), failing.is_empty());
            ran
        };
        assert_eq!([run("b", &[]), run("b", &[]), run("", &[]), run("b", &[])], ["pab", "pb", "pb", "pab"]);
        assert_eq!([run("a", &["a"]), run("b", &[])], ["pa", "pab"], "a later failure outweighs a pass");
        for failing in ["b!", "b"] {
            edit("second").unwrap();
            assert_eq!(run(failing, &[]), "pab");
        }
    }

    #[test]
    fn a_suite_that_keeps_going_still_fails() {
        let (_directory, steps) = steps();
        steps.keep_going();
        steps.run("broken", || cmd!("false").run()).unwrap();
        assert_eq!(steps.summarize("suite").unwrap_err().to_string(), "FAILED: broken");
    }

    #[test]
    fn other_steps_than_the_selected_are_skipped_and_a_selection_must_match() {
        let (_directory, steps) = steps();
        let suite = || {
            ["packages", "upgrade from a3c8d5e"]
                .into_iter()
                .try_for_each(|name| steps.run(name, || bail!("it ran")))
        };
        assert_eq!(
            steps.check_selection(&["upgrade", "pakages"], suite).unwrap_err().to_string(),
            "no step's name contains \"pakages\""
        );
        steps.check_selection(&["upgrade"], suite).unwrap();
        steps.select(&["upgrade"]);
        assert_eq!(suite().unwrap_err().to_string(), "FAILED: upgrade from a3c8d5e");
        assert_eq!(Vec::from_iter(steps.tally().skips.values()), [&1]);
    }

    #[test]
    fn parallel_results_and_logs_belong_to_their_items() {
        let (_directory, path) = files::temporary().unwrap();
        let log = |code: &&str| format!("{path}/{code}");
        let results =
            in_parallel(&["0", "3", "4"], 2, log, |code| cmd!("sh -c 'echo $0; exit $0' {code}").run());
        assert_eq!(results.iter().map(command::status).collect::<Vec<_>>(), [0, 3, 4]);
        assert_eq!(files::read(&log(&"3")).unwrap(), "3\n");
    }
}

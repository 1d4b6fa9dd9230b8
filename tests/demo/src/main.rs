//! `make demo`: a narrated failover.
//!
//! Starts three members on this machine, creates a bay with one container on the local Docker Engine, and
//! kills the leader during a stream of creates. It uses only processes, REST, the `jeroboam` commands and the
//! Docker CLI. The last line is `demo: PASS …` (exit status 0), or `demo: FAIL …` with the failure and the
//! location of the members' logs.
//!
//! Start reading at `chapters`, which uses `console` (output), `rest` (requests), `stream` (the creates) and
//! `docker`.

mod chapters;
mod console;
mod docker;
mod rest;
mod stream;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::Instant,
};

use anyhow::{Result, anyhow};

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    let Some(directory) = std::env::args_os().nth(1).map(PathBuf::from) else {
        eprintln!("usage: demo DIRECTORY   (a new directory for the members; `make demo` runs this)");
        return ExitCode::from(2);
    };

    let started = Instant::now();
    match tell(&directory).await {
        Ok(summary) => {
            println!("\ndemo: PASS {summary} ({:.0} s)", started.elapsed().as_secs_f64());
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("\ndemo: FAIL {failure}\nThe members' logs are in {}", directory.display());
            ExitCode::FAILURE
        }
    }
}

/// Runs all chapters, and removes the demo's members and containers whatever the result.
async fn tell(directory: &Path) -> Result<String> {
    let mut demo = chapters::Demo::new(directory).await?;
    let told = tokio::select! {
        told = chapters::tell(&mut demo) => told,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    if told.is_err() {
        let bays: Vec<String> = demo.bay.take().into_iter().chain(std::mem::take(&mut demo.others)).collect();
        drop(demo);
        for bay in bays {
            docker::sweep(&bay).await;
        }
    }
    told
}

//! What the contract tests share that run on both a mock and a real server.

use std::{io::Write as _, time::Duration};

use uuid::Uuid;

/// The limit of every wait for a real server.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// Declares the tests `mock::NAME` and `real::NAME` for each function that takes the module's `Server`.
macro_rules! on_both_servers {
    ($($name:ident),* $(,)?) => {
        mod mock {
            $(#[tokio::test]
            async fn $name() {
                let server = super::Server::mock().await;
                super::$name(&server).await;
                server.clean_up().await;
            })*
        }
        mod real {
            $(#[tokio::test]
            async fn $name() {
                let Some(server) = super::Server::real() else { return };
                super::$name(&server).await;
                server.clean_up().await;
            })*
        }
    };
}
pub(crate) use on_both_servers;

/// Returns an unused seed.
pub(crate) fn fresh() -> u128 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
    text.trim().parse::<Uuid>().unwrap().as_u128() & !0xffff
}

pub(crate) fn skipped(why: &str) {
    // Bypasses the test harness, which captures the output of passing tests.
    std::io::stderr().write_all(format!("SKIPPED: {why}\n").as_bytes()).unwrap();
}

/// Polls until `check` returns a value.
pub(crate) async fn eventually<T>(what: &str, check: impl AsyncFn() -> Option<T>) -> T {
    let polls = async {
        loop {
            if let Some(value) = check().await {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    };
    tokio::time::timeout(LIMIT, polls).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}
